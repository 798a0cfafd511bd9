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

// tab is a tab of the browser. What a page complains of is kept: no test ends well with a complaint that it did not expect.
type tab struct {
	t   testing.TB
	ctx context.Context
	// close closes it. A browser has six connections to a host, so seven open tabs are too many.
	close context.CancelFunc

	mu         sync.Mutex
	complaints []string
	hosts      map[string]bool
	// requests are the addresses that were asked for, answers the statuses that came. Either may be told first.
	requests map[network.RequestID]string
	answers  map[network.RequestID]int64
}

// patience is how long a page may take to show something, on a machine that does much else.
const (
	patience = 20 * time.Second
	tick     = 20 * time.Millisecond
)

// newTab opens a tab that looks like a screen of that width.
func newTab(t testing.TB, width int64, dark bool, options ...chromedp.ContextOption) *tab {
	t.Helper()
	b := &tab{t: t, hosts: make(map[string]bool), answers: make(map[network.RequestID]int64), requests: make(map[network.RequestID]string)}
	b.ctx, b.close = chromedp.NewContext(chromium, append(options, chromedp.WithListener(b.hear))...)
	t.Cleanup(b.close)
	scheme := "light"
	if dark {
		scheme = "dark"
	}
	require.NoError(t, chromedp.Do(b.ctx)) // the tab lives as long as the first context that it is used with
	b.do(chromedp.EmulateViewport(width, 900))
	order(b, network.Enable, network.EnableParams{})
	order(b, log.Enable, cdp.Empty{})
	order(b, emulation.SetFocusEmulationEnabled, emulation.SetFocusEmulationEnabledParams{Enabled: true})
	order(b, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
	return b
}

// order has the browser do something with the tab that has no action of its own.
func order[P, R any](b *tab, command cdp.Command[P, R], params P) R {
	b.t.Helper()
	ctx, end := context.WithTimeout(b.ctx, patience)
	defer end()
	answer, err := chromedp.Call(ctx, command, params)
	require.NoError(b.t, err)
	return answer
}

func (b *tab) hear(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		b.complaints = append(b.complaints, (&chromedp.ExceptionError{ExceptionDetails: e.ExceptionDetails}).Error())
	case *runtime.EventConsoleAPICalled:
		for _, arg := range e.Args {
			b.complaints = append(b.complaints, string(e.Type)+" "+string(arg.Value)+arg.Description)
		}
	case *log.EventEntryAdded:
		b.complaints = append(b.complaints, e.Entry.Text+" "+e.Entry.URL)
	case *network.EventResponseReceivedExtraInfo: // which also tells of answers that the page may not read
		b.answers[e.RequestID] = e.StatusCode
	case *network.EventRequestWillBeSent:
		b.requests[e.RequestID] = e.Request.URL
		if u, err := url.Parse(e.Request.URL); err == nil {
			b.hosts[u.Host] = true
		}
	}
}

// heard returns the complaints since the last call.
func (b *tab) heard() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := b.complaints
	b.complaints = nil
	return out
}

// asked are the hosts that the tab has asked for something.
func (b *tab) asked() map[string]bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.hosts)
}

func (b *tab) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, end := context.WithTimeout(b.ctx, patience)
	defer end()
	if err := chromedp.Do(ctx, actions...); err != nil {
		ctx, end := context.WithTimeout(b.ctx, time.Second)
		defer end()
		text, _ := chromedp.Run(ctx, chromedp.Evaluate[string]("document.body.innerText")) // it only explains the failure
		require.NoError(b.t, err, "complaints: %q\nthe page says:\n%s", b.heard(), text)
	}
}

// open goes to an address and waits until the page has drawn itself.
func (b *tab) open(address string) {
	b.t.Helper()
	b.do(chromedp.Navigate(address), chromedp.Poll[chromedp.Void]("document.querySelector('main').childElementCount > 0"))
}

// until waits for a function of the page to return true. The page may be another one when it ends.
func (b *tab) until(function string, args ...any) {
	b.t.Helper()
	ctx, end := context.WithTimeout(b.ctx, patience)
	defer end()
	for {
		_, err := chromedp.Run(ctx, chromedp.PollFunction[chromedp.Void](function, chromedp.WithPollingArgs(args...), chromedp.WithPollingTimeout(patience)))
		if err == nil {
			return
		}
		select {
		case <-time.After(tick): // the browser has several errors for a page that has gone
		case <-ctx.Done():
			require.NoError(b.t, err, "%v; complaints: %q\nthe page says:\n%s", args, b.heard(), value[string](b, "document.body.innerText"))
		}
	}
}

// sees waits until an element that a selector takes contains a text.
func (b *tab) sees(selector, text string) {
	b.t.Helper()
	b.until(`(selector, text) => [...document.querySelectorAll(selector)].some(e => e.innerText.replaceAll(/\s+/g, ' ').includes(text))`, selector, text)
}

// gone waits until a selector takes nothing.
func (b *tab) gone(selector string) {
	b.t.Helper()
	b.until("selector => !document.querySelector(selector)", selector)
}

// answered is the status that an address was answered with, as soon as it was.
func (b *tab) answered(address string) (status int64) {
	b.t.Helper()
	require.Eventually(b.t, func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		for id, asked := range b.requests {
			if asked == address {
				status = max(status, b.answers[id])
			}
		}
		return status != 0
	}, patience, tick, address)
	return status
}

// press presses a key.
func (b *tab) press(key string) {
	b.t.Helper()
	b.do(chromedp.KeyEvent(key))
}

// reach presses Tab until what has the focus contains a text.
func (b *tab) reach(text string) {
	b.t.Helper()
	for range 80 {
		b.press(kb.Tab)
		if strings.Contains(value[string](b, "document.activeElement.innerText || ''"), text) {
			return
		}
	}
	require.Fail(b.t, "the keyboard does not reach it", text)
}

// got is what an action gives.
func got[T any](b *tab, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, end := context.WithTimeout(b.ctx, patience)
	defer end()
	out, err := chromedp.Run(ctx, action)
	require.NoError(b.t, err)
	return out
}

// value is what an expression gives.
func value[T any](b *tab, expression string) T {
	b.t.Helper()
	return got(b, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// picture writes what the tab shows into the folder that HOLON_PICTURES names.
func (b *tab) picture(name string) {
	b.t.Helper()
	dir := os.Getenv("HOLON_PICTURES")
	if dir == "" {
		return
	}
	png := got(b, chromedp.FullScreenshot(100))
	require.NoError(b.t, os.WriteFile(filepath.Join(dir, strings.ReplaceAll(name, "/", "-")+".png"), png, 0o644))
}
