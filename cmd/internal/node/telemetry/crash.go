package telemetry

import (
	"errors"
	"os"
	"path/filepath"
	"runtime/debug"
)

// RecordCrashes makes Go copy the report of a fatal panic into a file in the node's folder. It reports whether the node's last run has left
// such a report, which a kill does not.
func RecordCrashes(nodeDir string) (hasCrashed bool, _ error) {
	path := filepath.Join(nodeDir, "crash.log")
	last, err := os.Stat(path)
	hasCrashed = err == nil && last.Size() > 0
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return hasCrashed, err
	}
	return hasCrashed, errors.Join(debug.SetCrashOutput(file, debug.CrashOptions{}), file.Close())
}
