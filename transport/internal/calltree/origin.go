package calltree

import (
	"bytes"
	"path"
	"runtime"
	"strconv"
	"strings"
	"sync"
)

// Origin returns the Site and the Goroutine of a contract.Branch, for the call that package rpc is making on this goroutine.
//
// It walks up the stack: through rpc and the generated client to the call's site, and on to the package of transport that runs the
// handler. A stack without such a package belongs to a goroutine that the handler has started.
func Origin() (site string, goroutine uint64) {
	var pcs [8]uintptr // few at a time: each frame costs, and most walks end early
	for skip, n := 3, len(pcs); n == len(pcs); skip += n {
		n = runtime.Callers(skip, pcs[:])
		for _, pc := range pcs[:n] {
			switch f := frameAt(pc); {
			case site != "" && f.transport:
				return site, 0
			case site == "" && !f.transport && !f.generated:
				site = f.site
			}
		}
	}
	return site, goroutineID()
}

// frame is what Origin needs to know of a program counter.
type frame struct {
	site                 string
	transport, generated bool
}

// frames caches a *frame for each program counter. The size of the program bounds it.
var frames sync.Map

func frameAt(pc uintptr) *frame {
	if known, ok := frames.Load(pc); ok {
		return known.(*frame)
	}
	at, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	pkg, _, _ := strings.Cut(at.Function, ".")
	parts := strings.Split(at.File, "/") // the last four are enough for order/internal/core/place.go, and show little of the build's machine
	f := &frame{
		site:      path.Join(parts[max(len(parts)-4, 0):]...) + ":" + strconv.Itoa(at.Line),
		transport: pkg == "holon/transport/rpc" || pkg == "holon/transport/web" || pkg == "holon/transport/adapter",
		generated: strings.HasSuffix(at.File, ".gen.go"),
	}
	frames.Store(pc, f)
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
