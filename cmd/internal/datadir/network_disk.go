package datadir

import (
	"log/slog"

	"holon/modules/storage"
)

// WarnOfNetwork says what may happen to data on a disk of another machine.
func WarnOfNetwork(log *slog.Logger, dataDir string) {
	if kind := storage.NetworkOf(dataDir); kind != "" {
		log.Warn("the data dir is on a network disk or share: data may be damaged if its locks or syncs do not work, and the node stops working while it is unreachable",
			"data_dir", dataDir, "kind", kind, "hint", "use a disk of this machine for --data-dir, and the share for backups")
	}
}
