// Package parts lets the event log run a batch of event handlers as independent parts of one write. It is machinery of storage and its
// subpackages, and is internal so that modules cannot use it.
package parts

import "context"

// Runner is implemented by the value that contract.TransactionOf returns inside a write function.
type Runner interface {
	// RunParts calls run with the numbers from 0 to count-1, and stops at an error that it cannot undo.
	//
	// On PostgreSQL, parts that only write share one round trip, even if they have not declared MayRepeat. They see no guessed row
	// count, but they see no error of a statement either. If such a part or one of its statements fails, only that part is undone, and
	// its number is in undone. To see the statement's error, run the part again in a write of its own.
	RunParts(ctx context.Context, count int, run func(i int) error) (undone []int, err error)
}
