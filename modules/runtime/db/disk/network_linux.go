package disk

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// networkFileSystems names the network and user-space file systems, by their type numbers in statfs(2).
var networkFileSystems = map[uint32]string{
	0x6969:     "NFS",
	0x517b:     "SMB",
	0xff534d42: "CIFS",
	0xfe534d42: "SMB2",
	0x01021997: "9p",
	0x65735546: "FUSE",
	0x00c36400: "Ceph",
	0x5346414f: "AFS",
	0x6b414653: "AFS",
	0x0bd00bd0: "Lustre",
	0x47504653: "GPFS",
	0x786f4256: "VirtualBox",
}

// NetworkOf returns the kind of network or FUSE file system that holds dir, such as "NFS". dir need not exist yet. The result is "" for
// a local disk, and on systems other than Linux.
func NetworkOf(dir string) string {
	for {
		s, err := statfs(dir)
		if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
			dir = parent
			continue
		}
		if err != nil {
			return "" // opening the data will report the error
		}
		return networkFileSystems[uint32(s.Type)] //nolint:gosec // some systems keep the number as a signed one
	}
}
