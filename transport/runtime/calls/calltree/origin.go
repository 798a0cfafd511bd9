package calltree

import (
	"bytes"
	"context"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// skipCallSiteContext is the context of a handler that is expected to make at most one call.
type skipCallSiteContext struct {
	context.Context
	called atomic.Bool
}

type skipCallSiteKey struct{}

func (b *skipCallSiteContext) Value(key any) any {
	if key == (skipCallSiteKey{}) {
		return b
	}
	return b.Context.Value(key)
}

// Brief returns a context that makes tracing a handler's calls cheaper: the [Origin] of the first call omits the source line and the
// goroutine. Finding them is the main cost of recording a call, and they are needed only to order several calls.
//
// The handlers that package dispatch calls with this context get such a context too.
func Brief(ctx context.Context) context.Context { return &skipCallSiteContext{Context: ctx} }

// IsBrief reports whether ctx is marked for cheaper recording of calls, which omits the source line of a handler's first call. [Brief]
// sets that mark.
func IsBrief(ctx context.Context) bool { return ctx.Value(skipCallSiteKey{}) != nil }

// Origin is the source line and the goroutine from which a call to a module was made. Both appear in the tree of calls that is
// recorded for a request.
type Origin struct {
	Site      string
	Goroutine uint64
	// Brief is true if the call is recorded in the cheaper mode that leaves Site and Goroutine empty for a handler's first call.
	Brief bool
}

// OriginOf returns the source line and the goroutine from which the current call to a module is made. Package dispatch calls it on the
// caller's goroutine.
func OriginOf(ctx context.Context) Origin {
	b, isBrief := ctx.Value(skipCallSiteKey{}).(*skipCallSiteContext)
	o := Origin{Brief: isBrief}
	if !isBrief || b.called.Swap(true) {
		o.Site, o.Goroutine = findCallSite()
	}
	return o
}

// findCallSite returns the source line that made the current call, skipping package dispatch and the generated client on the stack.
//
// goroutine is 0 if the call runs on the handler's own goroutine, which shows as a transport package further up the stack. Otherwise
// the handler has started this goroutine, and the result is its ID.
func findCallSite() (site string, goroutine uint64) {
	var pcs [8]uintptr // a small batch, because each frame costs time and most walks end early
	for skip, n := 4, len(pcs); n == len(pcs); skip += n {
		n = runtime.Callers(skip, pcs[:])
		for _, pc := range pcs[:n] {
			switch f := stackFrameAt(pc); {
			case site != "" && f.inTransport:
				return site, 0
			case site == "" && !f.inTransport && !f.generated:
				site = f.site
			}
		}
	}
	return site, goroutineID()
}

// stackFrame describes the code at one program counter: its source line, and whether it is holon's transport code or generated code.
type stackFrame struct {
	site                   string
	inTransport, generated bool
}

// transportPackages are the packages that stand between a module's code and its calls.
var transportPackages = []string{
	"holon/transport/web", "holon/transport/runtime/http/httpapi", "holon/transport/runtime/http/adapter", "holon/transport/runtime/calls/dispatch",
}

// frameCache maps a program counter to its *stackFrame. The size of the program limits the number of entries.
var frameCache sync.Map

func stackFrameAt(pc uintptr) *stackFrame {
	if known, ok := frameCache.Load(pc); ok {
		return known.(*stackFrame)
	}
	at, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	pkg, _, _ := strings.Cut(at.Function, ".")
	parts := strings.Split(at.File, "/") // the last four identify order/internal/core/orders.go, and reveal little about the build machine
	f := &stackFrame{
		site:        path.Join(parts[max(len(parts)-4, 0):]...) + ":" + strconv.Itoa(at.Line),
		inTransport: slices.Contains(transportPackages, pkg),
		generated:   strings.HasSuffix(at.File, ".gen.go"),
	}
	frameCache.Store(pc, f)
	return f
}

// goroutineID reads the number in "goroutine 7 [running]:". The runtime offers no other way.
func goroutineID() uint64 {
	var head [32]byte
	text := bytes.TrimPrefix(head[:runtime.Stack(head[:], false)], []byte("goroutine "))
	text, _, _ = bytes.Cut(text, []byte(" "))
	id, _ := strconv.ParseUint(string(text), 10, 64) // 0 after an error, which makes the calls count as sequential
	return id
}
