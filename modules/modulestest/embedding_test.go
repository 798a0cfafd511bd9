package modulestest_test

import (
	_ "embed"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/transport/contract"
)

// The four types of a parcel have the same encoding.
type (
	flatParcel struct {
		ID    string               `json:"id"`
		Sent  Day                  `json:"sent"`
		Delay *durationpb.Duration `json:"delay"`
		Stops []struct {
			City string `json:"city,omitempty"`
		} `json:"stops,omitempty"`
	}
	embeddedParcel struct {
		Journey `json:",inline"`
		Label
	}
	pointerParcel struct {
		*Label
		*Journey
	}
	deepParcel struct{ ParcelParts }

	ParcelParts struct {
		*Journey
		Label
	}
	Label struct {
		ID string `json:"id"`
	}
	Journey struct {
		Sent  Day                  `json:"sent"`
		Delay *durationpb.Duration `json:"delay"`
		Stops []struct{ Place }    `json:"stops,omitempty"`
	}
	Place struct {
		City string `json:"city,omitempty"`
	}
	Day struct{ time.Time }
)

var parcelContracts = map[string]contract.Contract{
	"flat":     parcelContract[flatParcel](),
	"embedded": parcelContract[embeddedParcel](),
	"pointer":  parcelContract[pointerParcel](),
	"deep":     parcelContract[deepParcel](),
}

func parcelContract[Parcel any]() contract.Contract {
	return contract.Contract{
		Module: "post", Major: 1,
		Methods: []contract.Described{contract.Method[Parcel, []Parcel]{Name: "post.send", Callers: []contract.Caller{contract.Gateway}}},
		Topics:  []contract.AnyTopic{contract.Topic[Parcel]{Name: "post.sent", Schema: 1, Key: idOf[Parcel]}},
	}
}

func idOf[Parcel any](p Parcel) string {
	var label Label
	encoded, _ := json.Marshal(p) // after an error, the key is empty
	_ = json.Unmarshal(encoded, &label)
	return label.ID
}

// enterFolderOfRelease05 makes the test run in a copy of the files that release 0.5 has written for a type of parcels.
func enterFolderOfRelease05(t *testing.T, parcel string) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "testdata"), os.DirFS(filepath.Join("testdata", "0.5", parcel))))
	t.Chdir(dir)
}

func TestDeclarationsSurviveMovedFields(t *testing.T) {
	program := func(parcel string) []modules.Module { return []modules.Module{modules.New(parcelContracts[parcel])} }
	for first := range parcelContracts {
		for next := range parcelContracts {
			t.Run(first+" then "+next, func(t *testing.T) {
				enterFolderOfRelease05(t, first)
				modulestest.Compatible(t, program(first)) // the upgrade of holon alone
				modulestest.Compatible(t, program(next))
			})
		}
		t.Run("flat then "+first+" with the upgrade", func(t *testing.T) {
			enterFolderOfRelease05(t, "flat")
			modulestest.Compatible(t, program(first))
		})
	}
}

func TestGoldenFileSurvivesMovedFields(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("testdata", 0o755))
	require.NoError(t, os.WriteFile(filepath.Join("testdata", "contract.golden"), flatParcelGolden, 0o644))
	for _, c := range parcelContracts {
		modulestest.Golden(t, c)
	}
}

//go:embed testdata/parcel.golden
var flatParcelGolden []byte
