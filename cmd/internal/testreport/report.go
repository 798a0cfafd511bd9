package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

const (
	// slowSeconds is the duration from which a test is listed as slow, and maxSlowTests limits that list.
	slowSeconds  = 10
	maxSlowTests = 10
	// otherTierPrefix begins the messages of package testenv. Another target runs such a test, so it does not count as skipped.
	otherTierPrefix = "left out"
)

// event is one line of go test -json. Test is empty if the event is about a whole package.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// report collects the results of one run of go test.
type report struct {
	out     io.Writer
	command string
	running map[string]*packageRun

	passed, failed, skipped int
	slowTests               []event
	skippedByReason         map[string][]string
	repeatCommands          []string
}

func newReport(out io.Writer, command string) *report {
	return &report{out: out, command: command, running: make(map[string]*packageRun), skippedByReason: make(map[string][]string)}
}

// read handles events until the input ends, and prints each failure when it arrives.
func (r *report) read(in io.Reader) error {
	decoder := json.NewDecoder(in)
	for {
		var e event
		if err := decoder.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		switch e.Action {
		case "build-output":
			fmt.Fprint(r.out, e.Output)
		case "output":
			r.packageOf(e).addOutput(e.Test, e.Output)
		case "pass", "fail", "skip":
			if e.Test == "" {
				r.endPackage(e)
			} else {
				r.endTest(e)
			}
		}
	}
}

func (r *report) packageOf(e event) *packageRun {
	if r.running[e.Package] == nil {
		r.running[e.Package] = &packageRun{output: make(map[string][]string)}
	}
	return r.running[e.Package]
}

func (r *report) endTest(e event) {
	pkg := r.packageOf(e)
	output := pkg.takeOutput(e.Test)
	topLevel := !strings.Contains(e.Test, "/")
	switch e.Action {
	case "pass":
		r.passed++
	case "fail":
		r.failed++
		fmt.Fprint(r.out, strings.Join(output, ""))
		if topLevel {
			pkg.failedTests = append(pkg.failedTests, e.Test)
		}
	case "skip":
		if reason := skipReason(output); !strings.HasPrefix(reason, otherTierPrefix) {
			r.addSkip(e.Package+"."+e.Test, reason)
		}
	}
	if topLevel && e.Elapsed >= slowSeconds {
		r.slowTests = append(r.slowTests, e)
	}
}

func (r *report) endPackage(e event) {
	pkg := r.packageOf(e)
	delete(r.running, e.Package)
	switch e.Action {
	case "pass":
		fmt.Fprintf(r.out, "ok  \t%s\t%.1fs\n", e.Package, e.Elapsed)
		for _, line := range pkg.takeOutput("") { // TestMain has no Skip method, so it prints its reason
			if reason, found := strings.CutPrefix(line, "skipped: "); found {
				r.addSkip(e.Package, strings.TrimSpace(reason))
			}
		}
	case "fail":
		fmt.Fprint(r.out, pkg.remainingOutput())
		if len(pkg.failedTests) == 0 {
			r.failed++
		}
		repeat := r.command + " PKG=" + e.Package
		if pkg.ranAllTests() && len(pkg.failedTests) > 0 {
			repeat += " RUN='" + strings.Join(pkg.failedTests, "|") + "'"
		}
		r.repeatCommands = append(r.repeatCommands, repeat)
	}
}

func (r *report) addSkip(name, reason string) {
	r.skipped++
	r.skippedByReason[reason] = append(r.skippedByReason[reason], name)
}

// printSummary ends the report. .ci/run collects the lines that begin with "skipped: " and "repeat: " from all its steps.
func (r *report) printSummary() {
	slices.SortFunc(r.slowTests, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	for _, e := range r.slowTests[:min(len(r.slowTests), maxSlowTests)] {
		fmt.Fprintf(r.out, "slow: %s.%s: %.0f s\n", e.Package, e.Test, e.Elapsed)
	}
	for _, reason := range slices.Sorted(maps.Keys(r.skippedByReason)) {
		tests := r.skippedByReason[reason]
		names := tests[0]
		if len(tests) > 1 {
			names += fmt.Sprintf(" and %d more", len(tests)-1)
		}
		fmt.Fprintf(r.out, "skipped: %s: %s\n", names, reason)
	}
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, r.failed, r.skipped)
	for _, repeat := range r.repeatCommands {
		fmt.Fprintln(r.out, "repeat:", repeat)
	}
}

// skipReason returns the last message that a skipped test has logged, without its file and line.
func skipReason(output []string) string {
	for _, line := range slices.Backward(output) {
		position, message, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if strings.Contains(position, ".go:") && message != "" { // testscript logs an empty message after a skip
			return strings.TrimPrefix(message, "skipped: ")
		}
	}
	return "no reason given"
}
