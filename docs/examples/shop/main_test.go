package main

import (
	"os"
	"testing"
)

// runAsShopEnv has this test binary be the program, for the tests that start and kill it.
const runAsShopEnv = "BE_THE_SHOP"

func TestMain(m *testing.M) {
	if os.Getenv(runAsShopEnv) != "" {
		main()
	}
	os.Exit(m.Run())
}
