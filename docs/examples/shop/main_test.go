package main

import (
	"os"
	"testing"
)

// runAsShopEnv is the environment variable that makes this test binary run main instead of the tests.
const runAsShopEnv = "BE_THE_SHOP"

func TestMain(m *testing.M) {
	if os.Getenv(runAsShopEnv) != "" {
		main()
	}
	os.Exit(m.Run())
}
