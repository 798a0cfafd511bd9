// Package formats keeps one release from misreading the files of another. Each JSON file that holon writes embeds a [Mark] with a
// format number, and [Decode] rejects a file whose format is newer than the reader supports. [Replace] writes a file atomically.
package formats

import (
	"encoding/json"
	"fmt"
)

// Mark is the version header of a JSON file. Embed it in the file's struct. The oldest files have no format number, which means format
// 1.
type Mark struct {
	Format int `json:"format,omitempty"`
	// Release is the version of the program that wrote the file. It may be empty.
	Release string `json:"release,omitempty"`
}

// NewerError reports that a later release has written data in a format that this release cannot read.
type NewerError struct {
	// What names the unreadable data, for example by its path. The error message begins with this name.
	What string
	// Format is the format of the data, and Known is the highest format that this release can read.
	Format, Known int
	// Release is the release that wrote the data. It may be empty.
	Release string
}

// Error names the format and the release that wrote it.
func (e *NewerError) Error() string {
	by := "a later release"
	if e.Release != "" {
		by = "release " + e.Release
	}
	return fmt.Sprintf("%s has format %d, written by %s, and this release reads formats up to %d", e.What, e.Format, by, e.Known)
}

// Check returns a *NewerError if the file's format number is higher than maxFormat. The argument what names the file in the error.
func (m Mark) Check(what string, maxFormat int) error {
	if m.Format > maxFormat {
		return &NewerError{What: what, Format: m.Format, Known: maxFormat, Release: m.Release}
	}
	return nil
}

// Decode unmarshals a file's JSON into the given value, or returns a *NewerError if its format is higher than maxFormat. It checks the
// format first, because a newer format may use other types for the same fields.
func Decode(what string, text []byte, maxFormat int, into any) error {
	var m Mark
	if err := json.Unmarshal(text, &m); err != nil {
		return err
	}
	if err := m.Check(what, maxFormat); err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}
