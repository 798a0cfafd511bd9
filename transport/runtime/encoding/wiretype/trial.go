package wiretype

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/fxamacker/cbor/v2"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/encoding/plain"
)

// These maps are true for each type that has arrived whole, because many methods share a type, and tests start a module many times.
var wholeInCalls, wholeInEvents sync.Map

// Losses sends samples of a contract's requests, replies and events through their encodings, and describes each field that does not
// arrive whole. It skips the types that plain.Validate refuses, and the fields that have [LossyTag].
func Losses(c contract.Contract) (losses []string) {
	try := func(tr trial, whole *sync.Map, path string, t reflect.Type) {
		if isWhole, _ := whole.Load(t); isWhole != true && plain.Validate("", t) == nil {
			found := withoutAllowed(tr.losses(path, t), path, t)
			whole.Store(t, len(found) == 0)
			losses = append(losses, found...)
		}
	}
	for _, m := range c.Infos() {
		try(callTrial(ForCBOR), &wholeInCalls, m.Name+" request", m.Req)
		try(callTrial(ForCBOR), &wholeInCalls, m.Name+" reply", m.Resp)
	}
	for _, topic := range c.Topics {
		try(eventTrial, &wholeInEvents, topic.Info().Name+" event", topic.Info().Event)
	}
	return losses
}

// LossyTag is the struct tag with which an author allows that a field, or a part of it, does not arrive.
const LossyTag = `holon:"lossy"`

// withoutAllowed removes the losses within the fields of t that have [LossyTag]. Each loss begins with the path of its field.
func withoutAllowed(losses []string, path string, t reflect.Type) []string {
	for _, part := range partsOf(t) {
		partPath := path + part.Name
		switch {
		case len(losses) == 0:
			return nil
		case part.Tag.Get("holon") == "lossy":
			losses = slices.DeleteFunc(losses, func(loss string) bool {
				return strings.HasPrefix(loss, partPath+" ") || strings.HasPrefix(loss, partPath+".")
			})
		case !isOpaque(part.Type):
			losses = withoutAllowed(losses, partPath, part.Type)
		}
	}
	return losses
}

// trial finds out what an encoding loses, by round trips of sample values.
type trial struct {
	// roundTrip encodes from, and decodes the result into the value that to points to.
	roundTrip func(from reflect.Value, to any) error
	// samples are the kinds of values that must arrive whole.
	samples []sampleKind
	// mayRefuseSamples is true for a type that decodes itself. Its samples may be invalid, as most are for an enum.
	mayRefuseSamples func(reflect.Type) bool
}

func callTrial(encodingOf func(reflect.Type) CBOR) trial {
	decodesItself := func(t reflect.Type) bool { return isOpaque(t) || has[cbor.Unmarshaler](t) }
	return trial{samples: []sampleKind{filled, zero, pointersToZero}, mayRefuseSamples: decodesItself, roundTrip: func(from reflect.Value, to any) error {
		var data bytes.Buffer
		if err := encodingOf(from.Type()).Marshal(from.Addr().Interface(), &data); err != nil {
			return err
		}
		return encodingOf(from.Type()).Unmarshal(data.Bytes(), to)
	}}
}

// eventTrial has no pointers to zero. Events follow encoding/json there, in one process as between nodes.
var eventTrial = trial{
	samples: []sampleKind{filled, zero},
	mayRefuseSamples: func(t reflect.Type) bool {
		hasUnmarshaler := fields.UnmarshalsJSON(reflect.PointerTo(t)) || has[encoding.TextUnmarshaler](t)
		return hasUnmarshaler || isOpaque(t) || t == reflect.TypeFor[json.Number]()
	},
	roundTrip: func(from reflect.Value, to any) error {
		data, err := MarshalJSON(from.Interface())
		if err != nil {
			return err
		}
		return ForJSON(from.Type()).Decode(data, to, json.Unmarshal)
	},
}

// send returns what arrives of a value. A marshaler that panics for a sample must not end the program.
func (tr trial) send(v reflect.Value) (arrived reflect.Value, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	to := reflect.New(v.Type())
	return to.Elem(), tr.roundTrip(v, to.Interface())
}

// check returns an error unless v arrives whole. The error's text continues the path of v.
func (tr trial) check(v reflect.Value) error {
	arrived, err := tr.send(v)
	if err != nil {
		return fmt.Errorf(" cannot be sent: %w", err)
	}
	return compare(v, arrived)
}

// firstFailure returns the error for the first sample of t that does not arrive whole.
func (tr trial) firstFailure(t reflect.Type) (err error) {
	for i := 0; i < len(tr.samples) && err == nil; i++ {
		err = tr.check(sampleOf(t, tr.samples[i]))
	}
	return err
}

// losses blames a failure on the innermost types that fail by themselves.
func (tr trial) losses(path string, t reflect.Type) (found []string) {
	failure := tr.firstFailure(t)
	isWrapper := tr.mayRefuseSamples(t) && len(partsOf(t)) == 1 // it may round its value, as to a time of day
	if failure == nil || isOpaque(t) || isWrapper {
		return nil
	}
	if t.Kind() == reflect.Struct {
		found = tr.lostFields(path, t)
	}
	if tr.mayRefuseSamples(t) {
		return found
	}
	if found == nil && t.Kind() == reflect.Struct {
		found = repeatedNames(path, t)
	}
	_, isExplained := errors.AsType[*json.MarshalerError](failure) // the type has refused the sample
	for _, part := range partsOf(t) {
		isExplained = isExplained || tr.explainsFailure(t, part.Type)
		found = append(found, tr.losses(path+part.Name, part.Type)...)
	}
	if found == nil && !isExplained {
		return []string{path + failure.Error()}
	}
	return found
}

// explainsFailure reports whether a part of t is the reason why a sample of t has not arrived whole.
func (tr trial) explainsFailure(t, part reflect.Type) bool {
	if tr.firstFailure(part) != nil {
		return true
	}
	isContainer := t.Kind() != reflect.Struct
	return isContainer && tr.mayRefuseSamples(part)
}

// repeatedNames finds the fields that hide each other through embedded structs. No round trip shows them if another field refuses all
// samples.
func repeatedNames(path string, t reflect.Type) (found []string) {
	pathByName := make(map[string]string)
	for f := range fields.JSON.All(t) {
		switch first, isRepeated := pathByName[f.DeclaredName()]; {
		case f.IsEmbedded(), !f.IsExported():
		case isRepeated:
			found = append(found, path+f.Path+" has the same name as "+first)
		default:
			pathByName[f.DeclaredName()] = path + f.Path
		}
	}
	return found
}

// fieldCombinations is how many choices of filled fields lostFields tries.
const fieldCombinations = 128

// lostFields returns the fields that arrive by themselves, but never as part of their struct. It tries many combinations, because one
// field may rightly hide another, as the flag NaN hides the digits of a number.
func (tr trial) lostFields(path string, t reflect.Type) (found []string) {
	sample := sampleOf(t, filled)
	random := rand.New(rand.NewPCG(0, 0))
	suspects := slices.DeleteFunc(partsOf(t), func(f reflect.StructField) bool { return tr.check(sample.FieldByIndex(f.Index)) != nil })
	losses := make(map[string]error)
	for round := 0; round < fieldCombinations && len(suspects) > 0; round++ {
		sent := sampleOf(t, zero)
		for _, f := range partsOf(t) {
			if random.IntN(fieldCombinations) >= round { // all fields at first, and then ever fewer
				sent.FieldByIndex(f.Index).Set(sample.FieldByIndex(f.Index))
			}
		}
		arrived, err := tr.send(sent)
		suspects = slices.DeleteFunc(suspects, func(f reflect.StructField) bool {
			if err != nil || sent.FieldByIndex(f.Index).IsZero() {
				return false
			}
			losses[f.Name] = compare(sent.FieldByIndex(f.Index), arrived.FieldByIndex(f.Index))
			return losses[f.Name] == nil
		})
	}
	for _, f := range suspects {
		if losses[f.Name] != nil {
			found = append(found, path+f.Name+losses[f.Name].Error())
		}
	}
	return found
}
