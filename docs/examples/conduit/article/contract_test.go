package article_test

import (
	"testing"

	"holon/modules/modulestest"

	"conduit/article"
)

//go:generate go test contract_test.go -update

// TestContract fails if the contract drops a method or field that older nodes may still use. go generate records additions.
func TestContract(t *testing.T) { modulestest.Golden(t, article.Contract) }

func TestGenerated(t *testing.T) { modulestest.Generated(t) }
