package note_test

import (
	"testing"

	"holon/docs/examples/recipes/internal/note"
	"holon/modules/modulestest"
)

func TestContract(t *testing.T) { modulestest.Golden(t, note.Contract) }
