package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// The size of one panel, and the position of its origin.
const (
	panelWidth, panelHeight = 250.0, 170.0
	originX, originY        = 55.0, 205.0
)

// drawCurves writes an SVG with one panel for each pair of curves.
func drawCurves(file string, curves []loadCurve) error {
	var svg strings.Builder
	svg.WriteString(`<svg xmlns="http://www.w3.org/2000/svg" width="640" height="250" font-family="sans-serif" font-size="12">` +
		"\n" + `<rect width="100%" height="100%" fill="white"/>` + "\n")
	rising := loads[:len(loads)-1]
	for i := 0; i < len(curves); i += 2 {
		pair := curves[i : i+2]
		right := slices.Max(rising) * max(pair[0].capacity, pair[1].capacity)
		top := slices.Max(slices.Concat(pair[0].served, pair[1].served))
		fmt.Fprintf(&svg, `<g transform="translate(%.0f %.0f)">
<path d="M0 -%.0[4]fV0H%.0[3]f" fill="none" stroke="#666"/>
<text y="-185">locks/s served, masters: %[5]d</text>
<text x="-5" y="-%.0[4]f" dy="4" text-anchor="end">%.0[7]f</text><text x="-5" y="14" text-anchor="end">0</text>
<text x="%.0[3]f" y="16" text-anchor="end">%.0[6]f</text><text x="80" y="32">requests/s offered</text>
`, originX+160*float64(i), originY, panelWidth, panelHeight, pair[0].masters, right, top)
		for j, c := range pair {
			color, points := []string{"#c6302b", "#777"}[j], []string{"0,0"}
			for k, load := range rising {
				x, y := load*c.capacity/right*panelWidth, -c.served[k]/top*panelHeight
				points = append(points, fmt.Sprintf("%.1f,%.1f", x, y))
			}
			fmt.Fprintf(&svg, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>`+
				`<text x="160" y="%d" fill="%[2]s">%[4]s</text>`+"\n", strings.Join(points, " "), color, -10-15*j, c.library)
		}
		svg.WriteString("</g>\n")
	}
	svg.WriteString("</svg>\n")
	return os.WriteFile(file, []byte(svg.String()), 0o644) //nolint:gosec // a picture for the manual
}
