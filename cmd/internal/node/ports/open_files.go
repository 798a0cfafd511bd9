package ports

import (
	"fmt"
	"log/slog"
	"syscall"

	"holon/cmd/internal/terminal/exit"
)

// reservedFiles are kept back for what a node opens for itself beside its databases: the admin and health ports with their
// connections, those to other nodes, the log, the standard streams.
const reservedFiles = 152

// minPublicConns is how many public connections a node is of any use with.
const minPublicConns = 64

// publicConnLimit returns how many public connections the process may have open: those that were asked for, or what its
// limit of open files leaves. Beyond it connections wait in the socket; without a bound the node could not open its own
// files any more. Kept is how many are for others. Go has raised the limit to the hard one already.
func publicConnLimit(log *slog.Logger, configured, reserved int) (int, error) {
	files, err := openFileLimit()
	if err != nil {
		return 0, err
	}
	return fitConnsToFileLimit(log, configured, files, uint64(reserved)+reservedFiles)
}

func openFileLimit() (uint64, error) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0, fmt.Errorf("cannot read the limit of open files: %w", err)
	}
	return limit.Cur, nil
}

// maxGatewayConns is how many connections of gateways a node takes for its handlers, where its limit of open files leaves so
// many: a quarter of that is theirs.
const maxGatewayConns = 4096

// GatewayConnLimit returns how many connections of gateways the limit of open files allows.
func GatewayConnLimit() (int, error) {
	files, err := openFileLimit()
	if err != nil || files <= reservedFiles {
		return 1, err
	}
	return int(min(maxGatewayConns, (files-reservedFiles)/4+1)), nil
}

// fitConnsToFileLimit leaves kept of the files for others.
func fitConnsToFileLimit(log *slog.Logger, configured int, files, reserved uint64) (int, error) {
	if files >= uint64(configured)+reserved {
		return configured, nil
	}
	if files < reserved+minPublicConns {
		return 0, exit.Errorf("raise it: ulimit -n 65536   (LimitNOFILE= in a systemd unit)",
			"the process may open %d files, but this node needs at least %d", files, reserved+minPublicConns)
	}
	allowed := int(files - reserved)
	log.Warn("fewer connections than configured, because the process may not open more files", "connections", allowed,
		"gateway.max_connections", configured, "open_files_limit", files, "hint", "ulimit -n, or LimitNOFILE= in a systemd unit")
	return allowed, nil
}
