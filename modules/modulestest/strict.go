package modulestest

import (
	"os"
	"path/filepath"
	"regexp"
)

// isProgramStrict is true if the go.mod of the tested package has the line //holon:strict. Without that line, tests keep the rules under
// which those of earlier releases were written. It is read before a test can change the working directory.
var isProgramStrict = func() bool {
	dir, _ := os.Getwd() // without a folder, there is no go.mod to find
	for ; ; dir = filepath.Dir(dir) {
		if goMod, err := os.ReadFile(filepath.Join(dir, "go.mod")); err == nil || dir == filepath.Dir(dir) {
			return regexp.MustCompile(`(?m)^\s*// ?holon:strict\b`).Match(goMod)
		}
	}
}()
