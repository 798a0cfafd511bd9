package replies

import (
	"bytes"
	"database/sql"
	"errors"

	"holon/transport/runtime/calls/keyscope"
)

// Clients and background work have separate sets of keys, although both can be anonymous, or have a module's identity. The first of them
// to use a key stores its reply under the principal's subject, where release 0.6 looks for it too. The other one then uses a spare subject.
//
// These prefixes make the spare subjects. No principal has such a subject, because a module's name cannot begin with "!".
const (
	spareOfClients    = "module:!client:"
	spareOfBackground = "module:!background:"
)

// storedReply is a row of the table.
type storedReply struct {
	fingerprint, answer []byte
	hashes              Hashes
	hasHashes           bool
}

func (row storedReply) isErased() bool { return bytes.HasPrefix(row.answer, []byte(erasedMark)) }

// scanReply reads the result of findSQL.
func scanReply(result *sql.Row) (row storedReply, _ error) {
	var column []byte
	var createdAt int64
	if err := result.Scan(&row.fingerprint, &row.answer, &createdAt, &column); err != nil {
		return row, err
	}
	row.hashes, row.hasHashes = ReadColumn(column, createdAt)
	if !row.hasHashes {
		row.hashes, row.hasHashes = ReadTrailer(row.answer)
	}
	return row, nil
}

// rowFinder returns the unexpired row of one operation and key under a subject, or sql.ErrNoRows.
type rowFinder func(subject string) (storedReply, error)

// findOwnReply returns the reply in the set of keys that r uses, and the subject under which it is stored. If there is none, it returns
// sql.ErrNoRows, and the subject under which r can store one.
func (r request) findOwnReply(subject string, find rowFinder) (_ storedReply, storedUnder string, _ error) {
	row, err := find(subject)
	isFree := errors.Is(err, sql.ErrNoRows)
	if r.isOfUser || err != nil && !isFree || err == nil && r.owns(row) {
		return row, subject, err
	}
	spare := spareOfClients + subject
	if r.source == keyscope.Background {
		spare = spareOfBackground + subject
	}
	row, err = find(spare) // the other set's reply may have expired since this one was stored
	if isFree && errors.Is(err, sql.ErrNoRows) {
		return row, subject, err
	}
	return row, spare, err
}

// owns reports whether a row under the principal's subject is in the set of keys that r uses.
//
// Release 0.6 marks the work of jobs and of Keyed routes, but neither that of a schedule nor that of an HTML form. Such a reply belongs to
// both sets, except that no job has stored it. A reply without hashes has no mark at all.
func (r request) owns(row storedReply) bool {
	first := row.hashes
	switch {
	case first.HTTP == httpOfJob:
		return r.source == keyscope.Background
	case first.HTTP != 0:
		return r.source != keyscope.Background
	case first.Source != keyscope.Unknown:
		return r.source == first.Source || r.source == keyscope.Unknown
	case r.source != keyscope.Background, row.isErased():
		return true
	}
	return (r.eventTime == 0 || !row.hasHashes) && bytes.Equal(row.fingerprint, r.fingerprint)
}
