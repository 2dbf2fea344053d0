package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// ratios returns the throughput of Do relative to the fastest of the others, for every setting.
func (all results) ratios() map[setting]float64 {
	ratios := map[setting]float64{}
	for s, by := range all {
		ratios[s] = by[oursDo][rate] / by[fastest(by)][rate]
	}
	return ratios
}

const (
	rowHeight = 20
	margin    = 60 // above the rows
	barLeft   = 210.0
	barWidth  = 380.0 // of the longest bar
)

// draw writes an SVG with one bar for each setting, all on one scale.
func (p *plan) draw(ratios map[setting]float64) error {
	settings := slices.SortedFunc(maps.Keys(ratios), func(a, b setting) int {
		return cmp.Or(cmp.Compare(a.away, b.away), a.nodes-b.nodes, a.callers-b.callers)
	})
	unit := barWidth / slices.Max(slices.AppendSeq([]float64{1}, maps.Values(ratios)))
	bottom := margin + len(settings)*rowHeight
	var svg strings.Builder
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" width="640" height="%d" font-family="sans-serif" font-size="13">
<rect width="100%%" height="100%%" fill="white"/>
<text x="10" y="20">Throughput of redlock.Do relative to the fastest peer (higher is better)</text>
<g transform="translate(0 48)" fill="#666"><text x="10">masters</text><text x="75">callers</text><text x="130">round trip</text>
<text x="%.1f" text-anchor="middle">equal</text></g>
`, bottom+10, barLeft+unit)
	for i, s := range settings {
		roundTrip := "loopback"
		if s.away > 0 {
			roundTrip = fmt.Sprintf("%g ms", micros(s.away)/1000)
		}
		fmt.Fprintf(&svg, `<g transform="translate(0 %d)"><text x="10">%d</text><text x="75">%d</text><text x="130">%s</text>
<rect x="%.0f" y="-11" width="%.1f" height="13" fill="#c6302b"/><text x="600">%#.2g</text></g>
`, margin+i*rowHeight+11, s.nodes, s.callers, roundTrip, barLeft, unit*ratios[s], ratios[s])
	}
	fmt.Fprintf(&svg, `<path d="M%.1f %dV%d" stroke="#333"/>`+"\n</svg>\n", barLeft+unit, margin-6, bottom)
	return os.WriteFile(p.plot, []byte(svg.String()), 0o644) //nolint:gosec // a picture for the manual
}
