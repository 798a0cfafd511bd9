// Package data has the commands for events, schedules, backups and databases.
package data
