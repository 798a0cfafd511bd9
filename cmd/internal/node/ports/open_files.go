package ports

import (
	"fmt"
	"log/slog"
	"math"
	"syscall"

	"holon/cmd/internal/terminal/exit"
)

// reservedFiles is the number of file descriptors that a node reserves for itself, apart from its databases. They are for the admin
// and health ports with their connections, connections to other nodes, the log and the standard streams.
const reservedFiles = 152

// minPublicConns is the smallest number of public connections with which a node agrees to start.
const minPublicConns = 64

// publicConnLimit returns how many connections the public port may have open. It lowers the configured number if clients could
// otherwise use up the file descriptors that the node needs. Further connections wait in the socket's queue.
//
// The node keeps reservedFiles descriptors for itself, plus otherFiles.
func publicConnLimit(log *slog.Logger, configured, otherFiles int) (int, error) {
	files, err := openFileLimit()
	if err != nil {
		return 0, err
	}
	return fitConnsToFileLimit(log, configured, files, uint64(otherFiles)+reservedFiles)
}

// openFileLimit returns the process's limit of open files. The Go runtime has already raised it to the hard limit.
func openFileLimit() (uint64, error) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0, fmt.Errorf("cannot read the limit of open files: %w", err)
	}
	return limit.Cur, nil
}

// GatewayConnLimit returns how many connections other nodes' gateways may open to this node. Each carries one request for a module that
// is made from an http.Handler. They may use a quarter of the unreserved file descriptors.
func GatewayConnLimit() (int, error) {
	files, err := openFileLimit()
	if err != nil || files <= reservedFiles {
		return 1, err
	}
	files = min(files, math.MaxInt32) // the limit may be infinite
	return int((files-reservedFiles)/4 + 1), nil
}

// fitConnsToFileLimit returns how many of the configured connections fit into the process's limit of open files. It leaves the
// reserved number of files free. It logs a warning if not all connections fit, and fails if fewer than minPublicConns do.
func fitConnsToFileLimit(log *slog.Logger, configured int, fileLimit, reserved uint64) (int, error) {
	if fileLimit >= uint64(configured)+reserved {
		return configured, nil
	}
	if fileLimit < reserved+minPublicConns {
		return 0, exit.Errorf("raise it: ulimit -n 65536   (LimitNOFILE= in a systemd unit)",
			"the process may open %d files, but this node needs at least %d", fileLimit, reserved+minPublicConns)
	}
	allowed := int(fileLimit - reserved)
	log.Warn("fewer connections than configured, because the process may not open more files", "connections", allowed,
		"gateway.max_connections", configured, "open_files_limit", fileLimit, "hint", "ulimit -n, or LimitNOFILE= in a systemd unit")
	return allowed, nil
}
