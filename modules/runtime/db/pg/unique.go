package pg

import (
	"regexp"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

var (
	// uniqueKeys holds the results of UniqueKey by schema and index. Under row-level security, PostgreSQL's error names no columns.
	uniqueKeys sync.Map
	// keyPattern finds the columns in `Key (a, "order")=(1, 2) already exists.`, in any language of the server.
	keyPattern = regexp.MustCompile(`^[^(]*\(((?:[\pL\d_$]+|"[^"]+")(?:, (?:[\pL\d_$]+|"[^"]+"))*)\)=\(`)
)

// UniqueKey names the key of a unique violation, as storage.UniqueKey describes.
func UniqueKey(e *pgconn.PgError) string {
	if found := keyPattern.FindStringSubmatch(e.Detail); found != nil {
		return strings.ToLower(e.TableName + "(" + strings.ReplaceAll(found[1], `"`, "") + ")")
	}
	if key, known := uniqueKeys.Load([2]string{e.SchemaName, e.ConstraintName}); known && e.Detail == "" {
		return key.(string)
	}
	return strings.ToLower(e.ConstraintName)
}
