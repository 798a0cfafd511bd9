// Package ondemand takes backups of running and stopped nodes, remembers the last one, and says how to restore it. Package backup in
// modules/storage copies the data.
package ondemand
