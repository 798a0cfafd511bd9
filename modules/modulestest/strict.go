package modulestest

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"

	"github.com/Masterminds/semver/v3"
)

// The line //holon:strict in the go.mod of the tested package says which checks its tests were written for. It names a release, so that
// a later check fails no test of an earlier program. The line is read before a test can change the working directory.
var (
	strictRelease   = parseStrictLine(readGoMod())
	isProgramStrict = strictRelease != nil
)

// isStrictSince reports whether the program's tests must pass the checks that a release has added.
func isStrictSince(release string) bool {
	return isProgramStrict && strictRelease.GreaterThanEqual(semver.MustParse(release))
}

var strictLine = regexp.MustCompile(`(?m)^\s*// ?holon:strict\b[ \t]*v?([0-9]{1,4}\.[0-9]{1,4})?`)

// parseStrictLine returns the release that the line names, or nil if there is no such line. Release 0.5 wrote it without a number.
func parseStrictLine(goMod string) *semver.Version {
	line := strictLine.FindStringSubmatch(goMod)
	if line == nil {
		return nil
	}
	return semver.MustParse(cmp.Or(line[1], "0.5"))
}

// readGoMod returns the go.mod of the working directory's module, or "" if there is none.
func readGoMod() string {
	dir, _ := os.Getwd() // without a folder, there is no go.mod to find
	for ; ; dir = filepath.Dir(dir) {
		if goMod, err := os.ReadFile(filepath.Join(dir, "go.mod")); err == nil || dir == filepath.Dir(dir) {
			return string(goMod)
		}
	}
}
