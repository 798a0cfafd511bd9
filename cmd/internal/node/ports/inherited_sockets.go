package ports

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/activation"

	"holon/cmd/internal/terminal/exit"
)

// InheritedSockets are the listening sockets that a service manager has passed to the process, by port name. A port may have several addresses,
// with one socket each.
//
// The sockets outlive the process. Connections that arrive during a restart wait in them instead of being refused.
type InheritedSockets map[string][]net.Listener

// socketNames lists the ports that can use a socket from the service manager. If none of the passed sockets has such a name, all of
// them go to the "http" port.
var socketNames = []string{"http", "admin", "health", Redirect}

// InheritSockets returns the sockets that the variable LISTEN_FDS passes (sd_listen_fds(3)), named by LISTEN_FDNAMES.
func InheritSockets() (InheritedSockets, error) {
	return socketsFromFiles(activation.Files(true))
}

// socketsFromFiles converts the files to listeners and closes the files. It fails if a file is no listening socket or has an unknown name.
func socketsFromFiles(files []*os.File) (InheritedSockets, error) {
	taken := make(InheritedSockets)
	named := slices.ContainsFunc(files, func(f *os.File) bool { return slices.Contains(socketNames, f.Name()) })
	for _, f := range files {
		name := f.Name()
		if !named {
			name = socketNames[0]
		}
		ln, err := net.FileListener(f)
		_ = f.Close() // the listener has its own descriptor
		switch {
		case err != nil:
			err = fmt.Errorf("socket %q cannot listen: %w", name, err)
		case !slices.Contains(socketNames, name):
			err = errors.Join(fmt.Errorf("socket %q is not named after a port of the node", name), ln.Close())
		default:
			taken[name] = append(taken[name], ln)
			continue
		}
		return nil, &exit.Error{Code: exit.Config, Text: fmt.Sprintf("cannot use the sockets from the service manager (LISTEN_FDS): %v", errors.Join(err, taken.Close())),
			Next: "name each socket one of " + strings.Join(socketNames, ", ") + " (FileDescriptorName= of a systemd socket)"}
	}
	return taken, nil
}

// Duplicate duplicates all sockets. Closing the duplicates leaves the originals open.
func (s InheritedSockets) Duplicate() (InheritedSockets, error) {
	copies := make(InheritedSockets, len(s))
	for name, all := range s {
		for _, ln := range all {
			duplicate, err := duplicateListener(ln)
			if err != nil {
				return nil, errors.Join(fmt.Errorf("cannot duplicate the socket for the %s port: %w", name, err), copies.Close())
			}
			copies[name] = append(copies[name], duplicate)
		}
	}
	return copies, nil
}

func duplicateListener(ln net.Listener) (net.Listener, error) {
	file, err := ln.(interface{ File() (*os.File, error) }).File()
	if err != nil {
		return nil, err
	}
	duplicate, err := net.FileListener(file)
	return duplicate, errors.Join(err, file.Close())
}

// takeForPort removes a port's sockets from s and returns them.
func (s InheritedSockets) takeForPort(name string) []net.Listener {
	all := s[name]
	delete(s, name)
	return all
}

// checkAllSocketsUsed returns an error if a socket is left that no port has taken. Clients that connect to such a socket would wait forever.
func (s InheritedSockets) checkAllSocketsUsed() error {
	for name := range s {
		return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("the service manager passed a socket for the %s port (LISTEN_FDS), but this node has no such port", name),
			Next: "remove the socket, or let the node open that port (run the gateway for http, with TLS for http.redirect; set --health-addr for health)"}
	}
	return nil
}

// Close closes the sockets that no port has taken, and empties s.
func (s InheritedSockets) Close() error {
	var errs []error
	for _, all := range s {
		for _, ln := range all {
			errs = append(errs, ln.Close())
		}
	}
	clear(s)
	return errors.Join(errs...)
}
