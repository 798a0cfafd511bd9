package tracedetail

import (
	"path"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
)

// CallSite returns the innermost line of the program's own code on the caller's stack, such as "shop/note/store.go:42". It returns ""
// if there is none.
func CallSite() string {
	var pcs [48]uintptr
	for _, pc := range pcs[:runtime.Callers(2, pcs[:])] {
		cached, found := frameCache.Load(pc)
		if !found {
			at, _ := runtime.CallersFrames([]uintptr{pc}).Next()
			cached, _ = frameCache.LoadOrStore(pc, classifyFrame(at.Function, at.File+":"+strconv.Itoa(at.Line)))
		}
		if f := cached.(frame); f.endsSearch {
			return f.site
		}
	}
	return ""
}

// frameCache maps a program counter to its frame. The size of the program limits the number of entries.
var frameCache sync.Map

// PanicSite is like CallSite, for a text that contains the output of debug.Stack during a panic.
func PanicSite(text string) string {
	_, text, _ = strings.Cut(text, "\npanic(") // the frames before this one belong to the function that has recovered
	lines := strings.Split(text, "\n")
	for i := 1; i < len(lines); i++ {
		location, isLocation := strings.CutPrefix(lines[i], "\t")
		location, _, _ = strings.Cut(location, " +0x")
		if f := classifyFrame(lines[i-1], location); isLocation && f.endsSearch {
			return f.site
		}
	}
	return ""
}

// frame is a frame of a stack, in the search for the program's own code. site is empty unless the frame is such code.
type frame struct {
	site       string
	endsSearch bool
}

// classifyFrame also ends the search at a call between modules, because the frames beyond belong to the calling module.
func classifyFrame(function, location string) frame {
	if !isOwnCode(function, location) {
		return frame{endsSearch: strings.HasPrefix(function, "holon/transport/runtime/calls/dispatch.")}
	}
	parts := strings.Split(location, "/") // the last four are enough to find the file, and reveal little about the build machine
	return frame{site: path.Join(parts[max(len(parts)-4, 0):]...), endsSearch: true}
}

// machinery lists the beginnings of the names of holon's functions, apart from the modules that come with holon.
var machinery = []string{"holon/transport/", "holon/modules.", "holon/modules/storage", "holon/modules/internal/", "holon/modules/runtime/",
	"holon/modules/gateway/", "holon/cmd/internal/"}

// isOwnCode reports whether a function was written by the program's authors. That excludes the standard library, dependencies, holon's
// machinery, and the code that holon and sqlc generate.
func isOwnCode(function, location string) bool {
	for _, prefix := range machinery {
		if strings.HasPrefix(function, prefix) {
			return false
		}
	}
	if path.Dir(location) == modulesDir() && !strings.Contains(location, "_test.go:") { // an inlined closure is named after its caller
		return false
	}
	if strings.Contains(location, ".gen.go:") || strings.Contains(function, ".(*Queries).") {
		return false
	}
	for _, prefix := range []string{"main.", mainModule() + ".", mainModule() + "/", "holon/"} {
		if strings.HasPrefix(function, prefix) {
			return true
		}
	}
	// Another Go module of the same workspace begins with a domain name like a dependency, but its files have no version.
	root, _, hasPath := strings.Cut(function, "/")
	return hasPath && strings.Contains(root, ".") && !strings.Contains(location, "@v") && !strings.Contains(location, "vendor/")
}

// modulesDir is the folder of package holon/modules, as stacks name it.
var modulesDir = sync.OnceValue(func() string {
	_, file, _, _ := runtime.Caller(0)
	return path.Join(file, "../../../../modules")
})

var mainModule = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.Main.Path
	}
	return ""
})
