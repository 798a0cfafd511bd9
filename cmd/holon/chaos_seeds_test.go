package main

import (
	"strconv"
	"sync"
	"testing"

	"holon/modules/modulestest/testenv"
)

// TestChaosFindsNothing runs the demo's customers under 20 seeds. A minute is long enough for every kind of fault.
func TestChaosFindsNothing(t *testing.T) {
	testenv.LongProof(t)
	var runs sync.WaitGroup // not t.Parallel: make prove allows one test at a time, and these mostly wait
	defer runs.Wait()
	for first := range 4 {
		runs.Go(func() {
			for seed := first + 1; seed <= 20; seed += 4 {
				t.Run(strconv.Itoa(seed), func(t *testing.T) { runBinary(t, binary, "chaos", "--seed", strconv.Itoa(seed), "--for", "1m") })
			}
		})
	}
}
