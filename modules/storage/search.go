package storage

import "strings"

// Containing returns the pattern with which LIKE finds text at any position. The characters %, _ and \ stay text in it:
//
//	db.QueryContext(ctx, `SELECT id FROM notes WHERE lower(title) LIKE lower($1) ESCAPE '\'`, storage.Containing(word))
//
// Only a module that is not portable needs the ESCAPE, and only on SQLite.
func Containing(text string) string { return "%" + wildcardEscaper.Replace(text) + "%" }

var wildcardEscaper = strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`)
