// Package moduledb opens and closes one module's database, on either engine. It is what the kernel, the commands and holon's own tables
// use. Authors use package storage.
//
// Begin at [DB]. The comment of package engine lists the packages below this one.
package moduledb
