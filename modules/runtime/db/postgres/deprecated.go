package postgres

import (
	"context"
	"database/sql"

	"holon/modules/runtime/db/pg/pgdriver"
)

// Forget clears the error that has been recorded for ctx.
//
// Deprecated: Use a new context from [RecordErrors] for each attempt.
func Forget(ctx context.Context) {
	if r, ok := ctx.Value(errorRecorderKey{}).(*ErrorRecorder); ok {
		r.first.Store(nil)
	}
}

// Deprecated: Use [Config.HasUnverifiedHost].
//
//go:fix inline
func (c Config) Unproved() bool { return c.HasUnverifiedHost() }

// Deprecated: Use [Conflict].
//
//go:fix inline
const Again = Conflict

// Deprecated: Use [Unavailable].
//
//go:fix inline
const Away = Unavailable

// Deprecated: Use [DiskFull].
//
//go:fix inline
const Full = DiskFull

// Deprecated: Use [IsConnectionLost].
//
//go:fix inline
func Lost(err error) bool { return IsConnectionLost(err) }

// Deprecated: Use [RefusalReason].
//
//go:fix inline
func Refusal(err error) string { return RefusalReason(err) }

// Deprecated: Use [IsUniqueViolation].
//
//go:fix inline
func IsUnique(err error) bool { return IsUniqueViolation(err) }

// Deprecated: Use [IsInvalidText].
//
//go:fix inline
func IsNotText(err error) bool { return IsInvalidText(err) }

// Deprecated: Use [IsAlreadyExists].
//
//go:fix inline
func IsThere(err error) bool { return IsAlreadyExists(err) }

// Deprecated: Use [ErrorRecorder].
//
//go:fix inline
type Seen = ErrorRecorder

// Deprecated: Use [RecordErrors].
//
//go:fix inline
func Watch(ctx context.Context) (context.Context, *ErrorRecorder) { return RecordErrors(ctx) }

// Deprecated: Use [SessionOptions].
//
//go:fix inline
type Role = SessionOptions

// Deprecated: Use [CheckCollation].
//
//go:fix inline
func CheckOrder(ctx context.Context, db interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}) error {
	return CheckCollation(ctx, db)
}

// Deprecated: Use [CommitStatement].
//
//go:fix inline
type Last = CommitStatement

// Deprecated: Use [ErrRolledBack].
var ErrUndone = ErrRolledBack

// Begin starts a transaction, but sends nothing before its first statement. With loose, the transaction is READ COMMITTED, and is not
// serialized with others.
//
// Deprecated: Use the transactions of database/sql.
func (s Session) Begin(loose bool) error {
	return pgdriver.WithSession(s.Conn, func(s *pgdriver.Session) error {
		o := pgdriver.TxOptions{Level: sql.LevelSerializable, LocksEarly: true}
		if loose {
			o = pgdriver.TxOptions{Level: sql.LevelReadCommitted}
		}
		s.Begin(o)
		return nil
	})
}

// Commit sends the last statements and the commit in one message. It returns an error if the server turns the commit into a rollback,
// although the server reports that as a success. It also returns an error, of kind Unavailable, if the wait for the standby was
// cancelled. A failover may or may not lose such a commit.
//
// Deprecated: Use the transactions of database/sql.
func (s Session) Commit(ctx context.Context, last []CommitStatement) error {
	all := make([]pgdriver.CommitStatement, len(last))
	for i, l := range last {
		all[i] = pgdriver.CommitStatement{SQL: l.SQL, Args: l.Args, Row: l.Row, Proof: l.Proof, Proven: l.Proven}
	}
	return pgdriver.WithSession(s.Conn, func(s *pgdriver.Session) error {
		_, err := s.Commit(ctx, all, false)
		if err == nil {
			s.End()
		}
		return err
	})
}

// Rollback rolls the transaction back.
//
// Deprecated: Use the transactions of database/sql.
func (s Session) Rollback(ctx context.Context) error {
	return pgdriver.WithSession(s.Conn, func(s *pgdriver.Session) error {
		defer s.End()
		return s.Rollback(ctx)
	})
}
