package main

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
)

// The size of one panel, and the position of its origin.
const (
	panelWidth, panelHeight = 250.0, 170.0
	originX, originY        = 55.0, 205.0
)

// tickStep is the distance between the labels of an axis, in locks per second.
const tickStep = 2000

// drawCurves writes an SVG with one panel for each number of masters. All panels have the same scales.
func drawCurves(file string, curves []loadCurve) error {
	var svg strings.Builder
	svg.WriteString(`<svg xmlns="http://www.w3.org/2000/svg" width="640" height="270" font-family="sans-serif" font-size="12">` +
		"\n" + `<rect width="100%" height="100%" fill="white"/>` + "\n")
	colors := []string{"#c6302b", "#777", "#2b6cc6"}
	rising := offered[:len(offered)-1]
	right, top := slices.Max(rising), 1.0
	for _, c := range curves {
		top = max(top, slices.Max(c.served))
	}
	top = math.Ceil(top/1000) * 1000
	left := originX
	for panel := range slices.Chunk(curves, len(overloaded)) {
		fmt.Fprintf(&svg, `<g transform="translate(%.0f %.0f)">
<path d="M0 -%.0[4]fV0H%.0[3]f" fill="none" stroke="#666"/>
<text y="-185">locks/s served, masters: %[5]d</text><text x="70" y="32">requests/s offered</text>
`, left, originY, panelWidth, panelHeight, panel[0].masters)
		for x := 0.0; x <= right; x += tickStep {
			fmt.Fprintf(&svg, `<text x="%.1f" y="16" text-anchor="middle">%.0f</text>`+"\n", x/right*panelWidth, x)
		}
		for y := 0.0; y <= top; y += tickStep {
			fmt.Fprintf(&svg, `<text x="-5" y="%.1f" text-anchor="end">%.0f</text>`+"\n", 4-y/top*panelHeight, y)
		}
		for i, c := range panel {
			points := []string{"0,0"}
			for k, perSecond := range rising {
				points = append(points, fmt.Sprintf("%.1f,%.1f", perSecond/right*panelWidth, -c.served[k]/top*panelHeight))
			}
			fmt.Fprintf(&svg, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>`+"\n",
				strings.Join(points, " "), colors[i])
		}
		svg.WriteString("</g>\n")
		left += 310
	}
	for i, name := range []string{ours, "redsync, go-redis", "redsync, rueidis"} { // overloaded, as the manual calls them
		fmt.Fprintf(&svg, `<text x="%d" y="260" fill="%s">%s</text>`+"\n", 150+130*i, colors[i], name)
	}
	svg.WriteString("</svg>\n")
	return os.WriteFile(file, []byte(svg.String()), 0o644) //nolint:gosec // a picture for the manual
}
