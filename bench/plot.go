package main

import (
	"fmt"
	"html/template"
	"os"
	"runtime"
	"slices"
	"time"
)

// pair is two figures that are drawn next to each other.
type pair struct {
	What         string
	Ours, Theirs float64
	Rival        string
}

// pairs returns what the plot shows, each with the fastest of the others. It shows how many locks per second many
// callers get if each wants a different one, and throughput and the longest wait if all want the same.
func (p *plan) pairs(all results, contended map[string]handOver) (found []pair) {
	callers := slices.Max(p.callers)
	for _, n := range p.nodes {
		by := all[setting{nodes: n, callers: callers}]
		rival := fastest(by)
		found = append(found, pair{fmt.Sprintf("locks/s of %d callers, masters: %d", callers, n), by[ours][rate], by[rival][rate], rival})
		if guarded, ok := by[oursGuarded]; ok {
			found = append(found, pair{"the same, with the restart guard", guarded[rate], by[rival][rate], rival})
		}
	}
	for _, n := range []int{1, 3} {
		s := setting{n, 1, 500 * time.Microsecond}
		by, rival := all[s], fastest(all[s])
		found = append(found,
			pair{fmt.Sprintf("locks/s of one caller, %v away, masters: %d", s.away, n), by[ours][rate], by[rival][rate], rival},
			pair{"the same, if the peer fetches a fencing token too", by[ours][rate], by[redsyncIncr][rate], redsyncIncr})
	}
	what := fmt.Sprintf("%d clients on one name, masters: %d", rivals, rivalMasters)
	busiest := reference
	if contended[tuned].acquired > contended[reference].acquired {
		busiest = tuned
	}
	return append(found,
		pair{"acquisitions/s of " + what, contended[ours].acquired, contended[busiest].acquired, busiest},
		pair{"longest wait in ms (lower is better) of " + what, micros(contended[ours].longest) / 1000, micros(contended[tuned].longest) / 1000, tuned})
}

const (
	pairHeight = 55
	margin     = 22 // above and below the pairs
	barWidth   = 380.0
)

var drawing = template.Must(template.New("").Funcs(template.FuncMap{
	"y": func(row int) int { return margin + row*pairHeight },
	"width": func(p pair, v float64) string {
		return fmt.Sprintf("%.1f", barWidth*v/max(p.Ours, p.Theirs))
	},
}).Parse(`<svg xmlns="http://www.w3.org/2000/svg" width="640" height="{{.Height}}" font-family="sans-serif" font-size="13">
<rect width="100%" height="100%" fill="white"/>
{{range $i, $p := .Pairs}}<g transform="translate(10 {{y $i}})">
<text>{{.What}}</text>
<rect y="6" width="{{width . .Ours}}" height="12" fill="#c6302b"/><text x="395" y="17">redlock: {{printf "%.0f" .Ours}}</text>
<rect y="20" width="{{width . .Theirs}}" height="12" fill="#999"/><text x="395" y="31">{{.Rival}}: {{printf "%.0f" .Theirs}}</text>
</g>
{{end}}<text x="10" y="{{.Foot}}" fill="#666" font-size="11">{{.Source}}</text>
</svg>
`))

// draw writes an SVG.
func (p *plan) draw(pairs []pair) error {
	file, err := os.Create(p.plot)
	if err != nil {
		return err
	}
	height := len(pairs)*pairHeight + 2*margin
	err = drawing.Execute(file, map[string]any{
		"Pairs": pairs, "Height": height, "Foot": height - 10,
		"Source": fmt.Sprintf("make bench: masters and callers on one machine with %d cores, %s, %s", runtime.NumCPU(), runtime.GOOS, runtime.Version()),
	})
	if err != nil {
		_ = file.Close()
		return err
	}
	return file.Close()
}
