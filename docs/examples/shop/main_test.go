package main

import (
	"os"
	"testing"
)

// asShop has this test binary be the program, for the tests that start and kill it.
const asShop = "BE_THE_SHOP"

func TestMain(m *testing.M) {
	if os.Getenv(asShop) != "" {
		main()
	}
	os.Exit(m.Run())
}
