package decode

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// MaxFaults is how many faults of one request are reported.
const MaxFaults = 100

// A client chooses the names in a location, so their length is limited, in bytes.
const (
	maxName     = 64
	maxLocation = 200
)

// Faults lists what is wrong with a request. The zero value is an empty list.
type Faults struct{ List []error }

// Add adds a fault at a location such as query.limit, unless the list is full.
func (f *Faults) Add(location, message string) {
	f.AddError(&huma.ErrorDetail{Location: location, Message: message})
}

// AddError adds an error that a program's own check has returned, unless the list is full.
func (f *Faults) AddError(err error) {
	if !f.IsFull() {
		f.List = append(f.List, err)
	}
}

// IsFull reports whether further faults would be left out.
func (f *Faults) IsFull() bool { return len(f.List) >= MaxFaults }

// First returns the first fault without its location, or nil if the list is empty.
func (f *Faults) First() error {
	if len(f.List) == 0 {
		return nil
	}
	if detail, ok := errors.AsType[*huma.ErrorDetail](f.List[0]); ok {
		return errors.New(detail.Message)
	}
	return f.List[0]
}

// ShortName returns a name that a client has sent, cut to the length for a location.
func ShortName(name string) string {
	if len(name) <= maxName {
		return name
	}
	return strings.ToValidUTF8(name[:maxName], "") + "…"
}

// step leads from a value to one of its members or items.
type step struct {
	// name is nil for an item of a list.
	name  []byte
	index int
}

func (s step) String() string {
	if s.name == nil {
		return "[" + strconv.Itoa(s.index) + "]"
	}
	return "." + ShortName(string(s.name[:min(len(s.name), maxName+1)]))
}

// locate returns a location such as body.items[0].sku. It leaves out the first steps of a long path, because the last one names the field.
func locate(root string, path []step) string {
	rest := ""
	for _, s := range slices.Backward(path) {
		longer := s.String() + rest
		if len(longer) > maxLocation {
			return root + "…" + rest
		}
		rest = longer
	}
	return root + rest
}
