package browser

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// The size of the README's picture. Every reader of the README downloads it.
const (
	readmeWidth           = 1300
	maxReadmePictureBytes = 150 << 10
)

// TestTimelineOfAFlow opens the request in which an admin of docs/examples/grants approves an application. If HOLON_README_PICTURE
// names a file, as in `make picture`, the test saves a screenshot there.
func TestTimelineOfAFlow(t *testing.T) {
	t.Parallel()
	layout := []string{"gateway,page", "application,document", "budget,user,org"}
	nodes := nodetest.Build(t, "docs/examples/grants").StartCluster(t, t.TempDir(), layout, "--keep-requests", "50", "--strict")
	n := &node{Node: nodes[0], admin: "http://" + nodes[0].Admin}
	decision := approveApplication(t, n, nodes[2], nodes[1])

	b := newTab(t, 1366, false)
	b.do(chromedp.EmulateViewport(1366, 768))
	b.open(consoleLoginURL(t, n))
	b.awaitText("#notice", "You can change things from here now.")
	b.clickSelector("#notice button")
	b.followLinks("Requests", "POST "+decision)
	b.awaitText(".run-step", "application.award is done")
	b.awaitText(".attempt-step", "flow application.award key 1")
	b.awaitText(".wait-step", "for application.decided received")
	require.Equal(t, []string{"read decision", "reserve", "send letter", "pay", "record payout"},
		evalJS[[]string](b, "[...document.querySelectorAll('.step-step strong')].map(name => name.textContent)"))

	b.awaitText(".bodies", `{"granted_cents":100000}`)
	top := func(selector string) float64 {
		return evalJS[float64](b, fmt.Sprintf("document.querySelector(%q).getBoundingClientRect().top", selector))
	}
	require.Less(t, top(".bodies"), top(".steps"))
	require.Less(t, top(".steps"), 768.0/2, "the time line has half of a laptop's screen")

	const countInserts = "document.querySelector('.steps').innerText.split('INSERT INTO awards').length - 1"
	require.Equal(t, 1, evalJS[int](b, countInserts))
	b.requireReadable("timeline-flow")
	const toggleTrials = "document.querySelectorAll('.trial-step button').forEach(button => button.click())"
	evalJS[any](b, toggleTrials)
	b.awaitTrue("() => " + countInserts + " === 2")
	b.saveScreenshot("timeline-trials")
	evalJS[any](b, toggleTrials)
	b.awaitTrue("() => " + countInserts + " === 1")

	if into := os.Getenv("HOLON_README_PICTURE"); into != "" {
		require.NoError(t, os.WriteFile(into, b.readmePicture(), 0o644))
	}
	b.do(chromedp.EmulateViewport(390, 800))
	b.requireReadable("timeline-flow-small")
	require.Empty(t, b.takeErrors())
}

// approveApplication takes an application from its draft to the decision, and returns the path of that request.
func approveApplication(t *testing.T, gateway *node, orgNode, applicationNode *nodetest.Node) string {
	t.Helper()
	applicant := gateway.signUpForGrants(t, "Ada Lovelace", "ada@example.com")
	owner := gateway.signUpForGrants(t, "Olga", "olga@example.com")
	foundation := gateway.foundForGrants(t, owner)
	orgNode.RunCommand("org", "add", foundation, "olga@example.com", "--role", "reviewer")
	applications := "/orgs/" + foundation + "/applications"
	for _, r := range []struct{ token, path, body string }{
		{applicant, applications, `{"title":"An engine for the school","summary":"We build a model.","fund_id":1,"cents":120000}`},
		{applicant, applications + "/1/submission", "{}"},
		{owner, applications + "/1/reviews", `{"score":5,"comment":"Well planned."}`},
		{owner, applications + "/1/decision", `{"granted_cents":100000}`},
	} {
		reply := gateway.post(t, r.path, r.token, r.body)
		require.NotContains(t, reply, "code", r.path)
		applicationNode.AwaitEventsDelivered()
	}
	return applications + "/1/decision"
}

// readmePicture closes some rows, so that the whole flow fits, and returns a screenshot of the time line down to the flow's end.
func (b *tab) readmePicture() []byte {
	b.t.Helper()
	b.do(chromedp.EmulateViewport(readmeWidth, 750))
	for _, row := range []string{"handles", "read decision", "budget.reserve", "user.get", "org.get", "step pay", "record payout"} {
		openers := fmt.Sprintf(`[...document.querySelectorAll('.steps [aria-expanded=true]')]
			.filter(opener => opener.closest('tr').innerText.includes(%q))`, row)
		evalJS[any](b, openers+".forEach(opener => opener.click())")
		b.awaitTrue("() => " + openers + ".length === 0")
	}
	top := evalJS[int](b, "Math.round(document.querySelector('.sheet:has(.steps)').getBoundingClientRect().top + scrollY)")
	bottom := evalJS[int](b, "Math.round(document.querySelector('.run-step').getBoundingClientRect().bottom + scrollY)")
	page, err := png.Decode(bytes.NewReader(runAction(b, chromedp.FullScreenshot(100))))
	require.NoError(b.t, err)

	const margin = 12
	area := image.Rect(margin, top-margin, readmeWidth-margin, bottom)
	picture := image.NewPaletted(area, commonColours(page, area))
	draw.Draw(picture, area, page, area.Min, draw.Src)
	var encoded bytes.Buffer
	require.NoError(b.t, png.Encode(&encoded, picture))
	require.Less(b.t, encoded.Len(), maxReadmePictureBytes)
	return encoded.Bytes()
}

// commonColours returns the most frequent colours of an area, without similar ones. Such a palette makes a screenshot much smaller.
func commonColours(picture image.Image, area image.Rectangle) color.Palette {
	counts := make(map[color.Color]int)
	for y := area.Min.Y; y < area.Max.Y; y++ {
		for x := area.Min.X; x < area.Max.X; x++ {
			counts[picture.At(x, y)]++
		}
	}
	colours := slices.SortedFunc(maps.Keys(counts), func(a, b color.Color) int { return counts[b] - counts[a] })
	seen := make(map[[3]uint32]bool)
	colours = slices.DeleteFunc(colours, func(c color.Color) bool { // otherwise the greys of the text would take all places
		r, g, b, _ := c.RGBA()
		shade := [3]uint32{r >> 11, g >> 11, b >> 11}
		isRepeat := seen[shade]
		seen[shade] = true
		return isRepeat
	})
	return colours[:min(len(colours), 256)]
}
