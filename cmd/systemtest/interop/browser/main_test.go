// Package browser tests the console in a real Chromium, against real nodes and against invented answers.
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

// chromium is the browser that all tests share. Each opens tabs of its own.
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
	defer func() { _ = os.RemoveAll(dir) }() // a temporary folder

	flags := []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(path), chromedp.UserDataDir(filepath.Join(dir, "profile")), chromedp.WSURLReadTimeout(time.Minute),
		chromedp.NoFirstRun, chromedp.Flag("hide-scrollbars", true), chromedp.Flag("headless", true), chromedp.Flag("disable-gpu", true), chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-background-networking", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-sync", true),
	}
	if os.Geteuid() == 0 {
		flags = append(flags, chromedp.NoSandbox) // as root it does not start with one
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
