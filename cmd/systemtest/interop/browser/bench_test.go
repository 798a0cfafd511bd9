package browser

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/performance"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

// BenchmarkOpen measures how long the console of a real node takes in a new tab: until the first paint, and until the map has data.
// Most of the time to the first paint is the browser's own, because the response headers make it start a new process. A plain text
// file with the same headers is the baseline. A reload starts no process.
//
// Run it with -benchtime 25x.
func BenchmarkOpen(b *testing.B) {
	const painted = `new Promise(done => new PerformanceObserver(l => done(l.getEntries()[0].startTime)).observe({type: 'paint', buffered: true}))`
	n := startPlainNode(b)
	var plain, paint, data, again float64
	for b.Loop() {
		tab := newTab(b, 1280, false)
		tab.do(chromedp.Navigate(n.admin + "/console/vendor/lit-html/LICENSE"))
		plain += evalJS[float64](tab, painted)
		tab.close()
		tab = newTab(b, 1280, false)
		tab.open(n.admin + "/console/")
		data += evalJS[float64](tab, `new Promise(done => {
			const look = () => document.querySelector('.chip') ? done(performance.now()) : requestAnimationFrame(look)
			look()
		})`)
		paint += evalJS[float64](tab, painted)
		tab.do(chromedp.Reload())
		again += evalJS[float64](tab, painted)
		tab.close()
	}
	b.ReportMetric(plain/float64(b.N), "ms-to-plain-text")
	b.ReportMetric(paint/float64(b.N), "ms-to-paint")
	b.ReportMetric(again/float64(b.N), "ms-to-paint-again")
	b.ReportMetric(data/float64(b.N), "ms-to-map")
}

// busySeconds returns how long the tab has been busy so far: in total, and in scripts, styles and layout.
func busySeconds(tab *tab) (all, drawing float64) {
	for _, m := range callCDP(tab, performance.GetMetrics, cdp.Empty{}).Metrics {
		switch m.Name {
		case "TaskDuration":
			all = m.Value
		case "ScriptDuration", "LayoutDuration", "RecalcStyleDuration":
			drawing += m.Value
		}
	}
	return all, drawing
}

// BenchmarkWatch measures the CPU use of an open map of a hundred nodes for 30 s. All rates change every 2 s, as with a real feed.
func BenchmarkWatch(b *testing.B) {
	p := hundredNodeMap()
	s := startFakeAdmin(b, p, adminResponses())
	tab := newTab(b, 1280, false)
	callCDP(tab, performance.Enable, performance.EnableParams{})
	tab.open(s.URL + "/console/")
	tab.awaitText(".map", "96 nodes")
	const beats, every = 15, 2 * time.Second
	for b.Loop() {
		all, drawing := busySeconds(tab)
		for range beats {
			<-time.After(every)
			p.Edges = slices.Clone(p.Edges) // the server may still be reading the previous slice
			for i := range p.Edges {
				p.Edges[i].PerSecond++
			}
			s.setMap(p)
		}
		allAfter, drawingAfter := busySeconds(tab)
		b.ReportMetric((allAfter-all)/(beats*every).Seconds()*100, "%-of-a-core")
		b.ReportMetric((drawingAfter-drawing)*1000/beats, "ms-to-draw")
	}
	b.ReportMetric(evalJS[float64](tab, "document.querySelectorAll('*').length"), "elements")
	raw, err := json.Marshal(p)
	require.NoError(b, err)
	b.ReportMetric(float64(len(raw)), "bytes")
}
