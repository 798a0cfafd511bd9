// Package browser tests the web console and the example grants in headless Chromium. Some tests use real nodes. Others put fakeAdmin in
// front of a node, to show states that are hard to produce, such as a cluster of a hundred nodes. The type tab has the helpers that
// drive a page.
//
// Run `go test` in this folder, with chromium on PATH. Without chromium the tests are skipped, or fail if CI is set. If HOLON_PICTURES
// names a folder, the tests save screenshots there.
package browser

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// chromium is the browser that all tests share. Each test opens its own tabs.
var chromium context.Context

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (int, error) {
	path, err := exec.LookPath("chromium")
	if err != nil {
		if os.Getenv("CI") != "" {
			return 0, fmt.Errorf("CI needs chromium: %w", err)
		}
		fmt.Println("skipped: the tests of the console need chromium on PATH")
		return 0, nil
	}
	dir, err := os.MkdirTemp("", "holon-console-")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // a leftover temporary folder is harmless

	flags := []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(path), chromedp.UserDataDir(filepath.Join(dir, "profile")), chromedp.WSURLReadTimeout(time.Minute),
		chromedp.NoFirstRun, chromedp.Flag("hide-scrollbars", true), chromedp.Flag("headless", true), chromedp.Flag("disable-gpu", true), chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-background-networking", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-sync", true),
		chromedp.Flag("disable-lcd-text", true), // coloured fringes would look wrong in a scaled screenshot
	}
	if os.Geteuid() == 0 {
		flags = append(flags, chromedp.NoSandbox) // Chromium cannot use its sandbox as root
	}
	allocator, end := chromedp.NewExecAllocator(context.Background(), flags...)
	defer end()
	var endBrowser context.CancelFunc
	chromium, endBrowser = chromedp.NewContext(allocator)
	defer endBrowser()
	if err := chromedp.Do(chromium); err != nil {
		return 0, fmt.Errorf("start %s: %w", path, err)
	}
	return m.Run(), nil
}
