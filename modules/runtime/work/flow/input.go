package flow

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"holon/transport/events"
	"holon/transport/status"
)

// requireSameInput refuses a start whose key has a run with another input. input is the JSON of a value of type t.
func (s *Store) requireSameInput(ctx context.Context, r *record, t reflect.Type, input json.RawMessage) error {
	if r.Paged.HasInput {
		if err := s.table.pages.load(ctx, r); err != nil {
			return fmt.Errorf("read the input of the run %q: %w", r.plainKey(), err)
		}
	}
	difference := compareInputs(t, r.Input, input)
	if difference == nil {
		return nil
	}
	// No retry can help, so an event is parked at once, and frees its key.
	return status.New(status.Conflict, "run_key_reused", "the run %q has another input: repeat the first input, or use a new key", r.plainKey()).
		WithCause(fmt.Errorf("%w; %w", difference, events.ErrPermanent))
}

// compareInputs returns an error if two inputs differ once they are read as values of type t. Another release may have stored the first.
func compareInputs(t reflect.Type, stored, given json.RawMessage) error {
	if bytes.Equal(stored, given) {
		return nil
	}
	first, err := normalTreeOf(t, stored)
	if err != nil {
		return fmt.Errorf("its input no longer fits its type: %w", err)
	}
	second, err := normalTreeOf(t, given)
	if err != nil || reflect.DeepEqual(first, second) {
		return err
	}
	return fmt.Errorf("%s differs", cmp.Or(firstDifference("input", first, second, false), "input"))
}

// normalTreeOf reads JSON as a value of type t, and returns a form that is the same for equal values.
func normalTreeOf(t reflect.Type, data json.RawMessage) (any, error) {
	value := reflect.New(t)
	if _, err := decode(data, value.Interface()); err != nil {
		return nil, err
	}
	normalize(value.Elem())
	data, err := encode(value.Interface())
	return treeOf(data), err
}

// normalize moves the times in an addressable value to UTC, and makes its empty slices and maps nil.
func normalize(v reflect.Value) {
	isCollection := v.Kind() == reflect.Slice || v.Kind() == reflect.Map
	switch {
	case v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[time.Time]():
		for _, field := range v.Fields() {
			normalize(field)
		}
	case !v.CanSet(): // an unexported field, or what a nil pointer points to
	case v.Kind() == reflect.Struct:
		instant, _ := reflect.TypeAssert[time.Time](v)
		v.Set(reflect.ValueOf(instant.UTC()))
	case v.Kind() == reflect.Pointer:
		normalize(v.Elem())
	case isCollection && v.Len() == 0:
		v.SetZero()
	case v.Kind() == reflect.Map:
		for key, member := range v.Seq2() {
			addressable := reflect.New(member.Type()).Elem()
			addressable.Set(member)
			normalize(addressable)
			v.SetMapIndex(key, addressable)
		}
	case v.Kind() == reflect.Slice, v.Kind() == reflect.Array:
		for _, element := range v.Seq2() {
			normalize(element)
		}
	}
}
