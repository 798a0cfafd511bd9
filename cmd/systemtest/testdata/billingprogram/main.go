// Command billingprogram runs package billing, for the tests in a browser.
package main

import (
	"os"

	"holon/cmd/systemtest/testdata/billing"
)

func main() { os.Exit(billing.Program().Main()) }
