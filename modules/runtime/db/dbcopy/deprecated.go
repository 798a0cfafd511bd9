package dbcopy

import "context"

// Deprecated: Use [Copier].
//
//go:fix inline
type Mover = Copier

// Deprecated: Use [NewCopier].
//
//go:fix inline
func Begin(p Params) (*Copier, error) { return NewCopier(p) }

// Deprecated: Use [Copier.CopyToPostgres].
//
//go:fix inline
func (c *Copier) ToServer(ctx context.Context, module string) (Result, error) {
	return c.CopyToPostgres(ctx, module)
}

// Deprecated: Use [Copier.CopyToSQLite].
//
//go:fix inline
func (c *Copier) ToFiles(ctx context.Context, module string) (Result, error) {
	return c.CopyToSQLite(ctx, module)
}

// Deprecated: Use [Copier.CheckCopyToPostgres].
//
//go:fix inline
func (c *Copier) CheckToServer(ctx context.Context, module string) (Result, error) {
	return c.CheckCopyToPostgres(ctx, module)
}

// Deprecated: Use [Copier.CheckCopyToSQLite].
//
//go:fix inline
func (c *Copier) CheckToFiles(ctx context.Context, module string) (Result, error) {
	return c.CheckCopyToSQLite(ctx, module)
}

// Deprecated: Use [MismatchError].
//
//go:fix inline
type DifferError = MismatchError

// Deprecated: Use [IncompatibleError].
//
//go:fix inline
type UnlikeError = IncompatibleError

// Deprecated: Use [ErrPendingMigrations].
var ErrBehind = ErrPendingMigrations
