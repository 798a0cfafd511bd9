package org_test

import (
	"testing"

	"holon/modules/modulestest"
	"holon/modules/org"
)

//go:generate go test contract_test.go -update

func TestContract(t *testing.T) { modulestest.Golden(t, org.Contract) }
