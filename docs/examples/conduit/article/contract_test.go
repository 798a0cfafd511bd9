package article_test

import (
	"testing"

	"holon/modules/modulestest"

	"conduit/article"
)

//go:generate go test contract_test.go -update

// TestContract fails when the contract loses something that other nodes may still ask for. go generate records what was added.
func TestContract(t *testing.T) { modulestest.Golden(t, article.Contract) }

func TestGenerated(t *testing.T) { modulestest.Generated(t) }
