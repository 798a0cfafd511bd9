// Package formats keeps releases from misreading each other's files: what a program writes to disk as JSON bears a format
// number, and what has a higher one than is known is refused. Replace writes one.
package formats

import (
	"encoding/json"
	"fmt"
)

// Mark is what such a file says of itself; it is embedded. Files from before there were marks have none, which means format 1.
type Mark struct {
	Format int `json:"format,omitempty"`
	// Release is the version of the program that wrote the file, where that is known.
	Release string `json:"release,omitempty"`
}

// NewerError says that a later release has written something in a form that this one does not know.
type NewerError struct {
	// What it is: a path, or a sentence's subject.
	What string
	// Format is what it has, Known the highest that this release reads.
	Format, Known int
	// Release wrote it; it may be "".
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

// Check returns a *NewerError for a format above known.
func (m Mark) Check(what string, maxFormat int) error {
	if m.Format > maxFormat {
		return &NewerError{What: what, Format: m.Format, Known: maxFormat, Release: m.Release}
	}
	return nil
}

// Decode reads a file's JSON. The mark comes first: in another format other types may be in the same places.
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
