package main

import (
	"maps"
	"slices"
	"strings"
)

// packageRun is the state of a package whose tests are running.
type packageRun struct {
	// output has the lines of each test that has not ended. The lines of the package itself have the empty name.
	output      map[string][]string
	failedTests []string
}

func (p *packageRun) addOutput(test, line string) {
	if strings.HasPrefix(line, "=== ") { // RUN, PAUSE and CONT
		return
	}
	// go test attributes a crash to the last test that has printed something, even if that test has ended.
	if p.hasPassedOrSkipped(test) {
		test = ""
	}
	p.output[test] = append(p.output[test], line)
}

// hasPassedOrSkipped reports whether a test's last line is one of the verdicts for which the report omits its output.
func (p *packageRun) hasPassedOrSkipped(test string) bool {
	lines := p.output[test]
	if len(lines) == 0 {
		return false
	}
	last := lines[len(lines)-1]
	return strings.HasPrefix(last, "--- PASS: ") || strings.HasPrefix(last, "--- SKIP: ")
}

func (p *packageRun) takeOutput(test string) []string {
	lines := p.output[test]
	delete(p.output, test)
	return lines
}

// remainingOutput returns the output of the tests that never ended, and last that of the package. It has the stacks of a crash.
func (p *packageRun) remainingOutput() string {
	var lines []string
	for _, test := range slices.Backward(slices.Sorted(maps.Keys(p.output))) {
		lines = append(lines, p.output[test]...)
	}
	return strings.Join(lines, "")
}

// ranAllTests reports whether a failed test binary has printed its verdict. After a panic or a timeout it has not, and its later tests
// have yet to run.
func (p *packageRun) ranAllTests() bool { return slices.Contains(p.output[""], "FAIL\n") }
