package calltree

import (
	"bytes"
	"context"
	"path"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// briefContext is the context of a handler that is expected to make one call at most.
type briefContext struct {
	context.Context
	called atomic.Bool
}

type briefKey struct{}

func (b *briefContext) Value(key any) any {
	if key == (briefKey{}) {
		return b
	}
	return b.Context.Value(key)
}

// Brief returns a context whose first call gets no [Origin]. Finding one is most of what a measured call costs, and a call without
// siblings needs none. The handlers that are called with this context are to get a brief one too.
func Brief(ctx context.Context) context.Context { return &briefContext{Context: ctx} }

// IsBrief reports whether ctx comes from [Brief].
func IsBrief(ctx context.Context) bool { return ctx.Value(briefKey{}) != nil }

// Origin is where a call comes from: the Site and the Goroutine of a contract.Branch.
type Origin struct {
	Site      string
	Goroutine uint64
	// Brief says that the caller's context is.
	Brief bool
}

// OriginOf returns the origin of the call that package rpc is making with ctx on this goroutine.
func OriginOf(ctx context.Context) Origin {
	b, isBrief := ctx.Value(briefKey{}).(*briefContext)
	o := Origin{Brief: isBrief}
	if !isBrief || b.called.Swap(true) {
		o.Site, o.Goroutine = findCallSite()
	}
	return o
}

// findCallSite goes up the stack: through rpc and the generated client to the call's site, and on to the package of transport that runs the
// handler. A stack without such a package belongs to a goroutine that the handler has started.
func findCallSite() (site string, goroutine uint64) {
	var pcs [8]uintptr // few at a time: each frame costs, and most walks end early
	for skip, n := 4, len(pcs); n == len(pcs); skip += n {
		n = runtime.Callers(skip, pcs[:])
		for _, pc := range pcs[:n] {
			switch f := frameAt(pc); {
			case site != "" && f.inTransport:
				return site, 0
			case site == "" && !f.inTransport && !f.generated:
				site = f.site
			}
		}
	}
	return site, goroutineID()
}

// frame is what walk needs to know of a program counter.
type frame struct {
	site                   string
	inTransport, generated bool
}

// frameCache caches a *frame for each program counter. The size of the program bounds it.
var frameCache sync.Map

func frameAt(pc uintptr) *frame {
	if known, ok := frameCache.Load(pc); ok {
		return known.(*frame)
	}
	at, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	pkg, _, _ := strings.Cut(at.Function, ".")
	parts := strings.Split(at.File, "/") // the last four are enough for order/internal/core/orders.go, and show little of the build's machine
	f := &frame{
		site:        path.Join(parts[max(len(parts)-4, 0):]...) + ":" + strconv.Itoa(at.Line),
		inTransport: pkg == "holon/transport/rpc" || pkg == "holon/transport/web" || pkg == "holon/transport/adapter",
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
	id, _ := strconv.ParseUint(string(text), 10, 64) // 0 counts the calls as one after another
	return id
}
