package status_test

import (
	"errors"
	"fmt"
	"io"

	"holon/transport/status"
)

func ExampleNew() {
	err := status.New(status.Conflict, "email_taken", "%s has an account", "ada@example.com").WithField("email", "is taken")
	fmt.Println(err.Code.HTTP(), err.Reason)
	fmt.Println(err.Message)
	fmt.Println(err.Fields())
	// Output:
	// 409 email_taken
	// ada@example.com has an account
	// map[email:[is taken]]
}

func ExampleCodeOf() {
	missing := status.New(status.NotFound, "note_not_found", "there is no such note")
	fmt.Println(status.CodeOf(fmt.Errorf("load the note: %w", missing)))
	fmt.Println(status.CodeOf(io.ErrUnexpectedEOF))
	// Output:
	// not_found
	// internal
}

// errors.Is compares the code and the reason, so it also works for an error from another node.
func ExampleError_Is() {
	err := status.New(status.Conflict, "email_taken", "the address has an account")
	fmt.Println(errors.Is(err, &status.Error{Code: status.Conflict}))
	fmt.Println(errors.Is(err, &status.Error{Code: status.Conflict, Reason: "name_taken"}))
	// Output:
	// true
	// false
}
