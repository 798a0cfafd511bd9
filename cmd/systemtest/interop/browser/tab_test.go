package browser

import (
	"context"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"
)

// tab is a browser tab. It records the page's exceptions, console messages and network requests for the test to check.
type tab struct {
	t   testing.TB
	ctx context.Context
	// close closes the tab. A browser opens at most six connections to a host, so a seventh open tab would hang.
	close context.CancelFunc

	mu         sync.Mutex
	pageErrors []string
	hosts      map[string]bool
	// requestURLs and statusCodes are separate maps, because the browser may report a request's status before its URL.
	requestURLs map[network.RequestID]string
	statusCodes map[network.RequestID]int64
}

// pageTimeout is how long a page may take to show something on a busy machine. pollInterval is the pause between two checks.
const (
	pageTimeout  = time.Minute
	pollInterval = 20 * time.Millisecond
)

// newTab opens a tab with the given viewport width and colour scheme.
func newTab(t testing.TB, width int64, dark bool, options ...chromedp.ContextOption) *tab {
	t.Helper()
	b := &tab{t: t, hosts: make(map[string]bool), statusCodes: make(map[network.RequestID]int64), requestURLs: make(map[network.RequestID]string)}
	b.ctx, b.close = chromedp.NewContext(chromium, append(options, chromedp.WithListener(b.recordEvent))...)
	t.Cleanup(b.close)
	scheme := "light"
	if dark {
		scheme = "dark"
	}
	require.NoError(t, chromedp.Do(b.ctx)) // no timeout here: the tab lives as long as the first context that it is used with
	b.do(chromedp.EmulateViewport(width, 900))
	callCDP(b, network.Enable, network.EnableParams{})
	callCDP(b, log.Enable, cdp.Empty{})
	callCDP(b, emulation.SetFocusEmulationEnabled, emulation.SetFocusEmulationEnabledParams{Enabled: true})
	callCDP(b, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
	return b
}

// callCDP sends a DevTools protocol command for which chromedp has no action.
func callCDP[P, R any](b *tab, command cdp.Command[P, R], params P) R {
	b.t.Helper()
	ctx, end := context.WithTimeout(b.ctx, pageTimeout)
	defer end()
	response, err := chromedp.Call(ctx, command, params)
	require.NoError(b.t, err)
	return response
}

// recordEvent receives the tab's DevTools events.
func (b *tab) recordEvent(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		b.pageErrors = append(b.pageErrors, (&chromedp.ExceptionError{ExceptionDetails: e.ExceptionDetails}).Error())
	case *runtime.EventConsoleAPICalled:
		for _, arg := range e.Args {
			b.pageErrors = append(b.pageErrors, string(e.Type)+" "+string(arg.Value)+arg.Description)
		}
	case *log.EventEntryAdded:
		b.pageErrors = append(b.pageErrors, e.Entry.Text+" "+e.Entry.URL)
	case *network.EventResponseReceivedExtraInfo: // also sent for responses that the page may not read
		b.statusCodes[e.RequestID] = e.StatusCode
	case *network.EventRequestWillBeSent:
		b.requestURLs[e.RequestID] = e.Request.URL
		if u, err := url.Parse(e.Request.URL); err == nil {
			b.hosts[u.Host] = true
		}
	}
}

// takeErrors returns the exceptions and console messages since the last call.
func (b *tab) takeErrors() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := b.pageErrors
	b.pageErrors = nil
	return out
}

// requestedHosts returns the hosts to which the tab has sent requests.
func (b *tab) requestedHosts() map[string]bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.hosts)
}

func (b *tab) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, end := context.WithTimeout(b.ctx, pageTimeout)
	defer end()
	if err := chromedp.Do(ctx, actions...); err != nil {
		ctx, end := context.WithTimeout(b.ctx, time.Second)
		defer end()
		text, _ := chromedp.Run(ctx, chromedp.Evaluate[string]("document.body.innerText")) // the text is only for the failure message
		require.NoError(b.t, err, "page errors: %q\npage text:\n%s", b.takeErrors(), text)
	}
}

// open navigates to an address, and waits until the page has rendered.
func (b *tab) open(address string) {
	b.t.Helper()
	b.do(chromedp.Navigate(address), chromedp.Poll[chromedp.Void]("document.querySelector('main').childElementCount > 0"))
}

// awaitTrue waits until a JavaScript function returns true. The tab may navigate to another page meanwhile.
func (b *tab) awaitTrue(function string, args ...any) {
	b.t.Helper()
	ctx, end := context.WithTimeout(b.ctx, pageTimeout)
	defer end()
	for {
		_, err := chromedp.Run(ctx, chromedp.PollFunction[chromedp.Void](function, chromedp.WithPollingArgs(args...), chromedp.WithPollingTimeout(pageTimeout)))
		if err == nil {
			return
		}
		select {
		case <-time.After(pollInterval): // retry after any error, because a navigation can cause several different ones
		case <-ctx.Done():
			require.NoError(b.t, err, "%v; page errors: %q\npage text:\n%s", args, b.takeErrors(), evalJS[string](b, "document.body.innerText"))
		}
	}
}

// awaitText waits until an element that matches the selector contains the text.
func (b *tab) awaitText(selector, text string) {
	b.t.Helper()
	b.awaitTrue(`(selector, text) => [...document.querySelectorAll(selector)].some(e => e.innerText.replaceAll(/\s+/g, ' ').includes(text))`, selector, text)
}

// awaitAbsent waits until no element matches the selector.
func (b *tab) awaitAbsent(selector string) {
	b.t.Helper()
	b.awaitTrue("selector => !document.querySelector(selector)", selector)
}

// awaitStatus waits for the response to a request for address, and returns its status.
func (b *tab) awaitStatus(address string) (status int64) {
	b.t.Helper()
	require.Eventually(b.t, func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		for id, requested := range b.requestURLs {
			if requested == address {
				status = max(status, b.statusCodes[id])
			}
		}
		return status != 0
	}, pageTimeout, pollInterval, address)
	return status
}

// press sends keystrokes to the page.
func (b *tab) press(key string) {
	b.t.Helper()
	b.do(chromedp.KeyEvent(key))
}

// tabTo presses Tab until the focused element contains the text.
func (b *tab) tabTo(text string) {
	b.t.Helper()
	for range 80 {
		b.press(kb.Tab)
		if strings.Contains(evalJS[string](b, "document.activeElement.innerText || ''"), text) {
			return
		}
	}
	require.Fail(b.t, "the keyboard does not reach it", text)
}

// runAction runs a chromedp action, and returns its result.
func runAction[T any](b *tab, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, end := context.WithTimeout(b.ctx, pageTimeout)
	defer end()
	out, err := chromedp.Run(ctx, action)
	require.NoError(b.t, err)
	return out
}

// evalJS evaluates a JavaScript expression in the page, and returns its value. It waits for a promise to resolve.
func evalJS[T any](b *tab, expression string) T {
	b.t.Helper()
	return runAction(b, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// saveScreenshot saves a screenshot in the folder that HOLON_PICTURES names, if that variable is set.
func (b *tab) saveScreenshot(name string) {
	b.t.Helper()
	dir := os.Getenv("HOLON_PICTURES")
	if dir == "" {
		return
	}
	png := runAction(b, chromedp.FullScreenshot(100))
	require.NoError(b.t, os.WriteFile(filepath.Join(dir, strings.ReplaceAll(name, "/", "-")+".png"), png, 0o644))
}
