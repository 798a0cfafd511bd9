package ports

import (
	"fmt"
	"log/slog"
	"syscall"

	"holon/cmd/internal/terminal/exit"
)

// ownDescriptors are kept back for what a node opens for itself beside its databases: the admin and health ports with their
// connections, those to other nodes, the log, the standard streams.
const ownDescriptors = 152

// leastConns is how many public connections a node is of any use with.
const leastConns = 64

// roomForConns returns how many public connections the process may have open: those that were asked for, or what its
// limit of open files leaves. Beyond it connections wait in the socket; without a bound the node could not open its own
// files any more. Kept is how many are for others. Go has raised the limit to the hard one already.
func roomForConns(log *slog.Logger, asked, kept int) (int, error) {
	files, err := openFiles()
	if err != nil {
		return 0, err
	}
	return connsWithin(log, asked, files, uint64(kept)+ownDescriptors)
}

func openFiles() (uint64, error) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0, fmt.Errorf("ask for the limit of open files: %w", err)
	}
	return limit.Cur, nil
}

// mostGatewayConns is how many connections of gateways a node takes for its handlers, where its limit of open files leaves so
// many: a quarter of that is theirs.
const mostGatewayConns = 4096

// RoomForGateways returns how many connections of gateways the limit of open files allows.
func RoomForGateways() (int, error) {
	files, err := openFiles()
	if err != nil || files <= ownDescriptors {
		return 1, err
	}
	return int(min(mostGatewayConns, (files-ownDescriptors)/4+1)), nil
}

// connsWithin leaves kept of the files for others.
func connsWithin(log *slog.Logger, asked int, files, kept uint64) (int, error) {
	if files >= uint64(asked)+kept {
		return asked, nil
	}
	if files < kept+leastConns {
		return 0, exit.Errorf("raise it: ulimit -n 65536   (LimitNOFILE= in a systemd unit)",
			"the process may open %d files, but this node needs at least %d", files, kept+leastConns)
	}
	room := int(files - kept)
	log.Warn("fewer connections than configured, because the process may not open more files", "connections", room,
		"gateway.max_connections", asked, "open_files_limit", files, "hint", "ulimit -n, or LimitNOFILE= in a systemd unit")
	return room, nil
}
