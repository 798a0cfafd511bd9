// Package terminal writes for people and programs: tables, sizes, addresses and JSON.
package terminal
