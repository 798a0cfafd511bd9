package wiretype

import (
	"encoding"
	"fmt"
	"reflect"
)

func encodeText(to, from reflect.Value) error {
	to.Set(reflect.ValueOf(new(string)))
	return marshalText(to.Elem(), from)
}

// decodeText fills a value from the string that was received for it. It leaves the value zero if no string was sent, for example by a
// node whose release does not have the field.
func decodeText(to, from reflect.Value) error {
	if from.IsNil() {
		return nil
	}
	return unmarshalText(to, from.Elem())
}

func marshalText(to, from reflect.Value) error {
	return callMarshaler("MarshalText", from.Type(), func() error {
		if from.CanAddr() {
			from = from.Addr()
		}
		text, err := from.Interface().(encoding.TextMarshaler).MarshalText()
		to.SetString(string(text))
		return err
	})
}

func unmarshalText(to, from reflect.Value) error {
	return callMarshaler("UnmarshalText", to.Type(), func() error {
		return to.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(from.String()))
	})
}

// callMarshaler runs a method such as MarshalText of an application's type. If the method fails or panics, only the text of the error
// is kept. The call thus gets the same status code whether the failure happens on the calling or the serving node.
func callMarshaler(method string, t reflect.Type, call func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%s of %s: panic: %v", method, t, p)
		}
	}()
	if err := call(); err != nil {
		return fmt.Errorf("%s of %s: %s", method, t, err.Error())
	}
	return nil
}
