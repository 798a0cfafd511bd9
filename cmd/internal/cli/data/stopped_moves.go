package data

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage/backup"
)

// refuseMoved returns an error if one of the modules has left a data dir with its data.
func refuseMoved(dir string, modules []string) error {
	if len(modules) == 0 {
		return nil
	}
	records, err := moves.Read(dir)
	for _, module := range modules {
		if r, away := records.Away(module); away {
			return exit.Errorf("type it in the data dir of the node that has "+module+" now", "%s has no data of that module: %s", dir, r.Departure())
		}
	}
	return err
}

// withoutMovedSince returns the modules of a backup folder without those that have left a data dir since it was taken, and says so. It
// returns nil if none has left, or all.
func withoutMovedSince(c *cobra.Command, dir, from string) []string {
	// The restore reports both errors.
	m, _ := backup.Read(from)
	records, _ := moves.Read(dir)
	var lines string
	staying := slices.DeleteFunc(m.Modules(), func(module string) bool {
		r, away := records.Away(module)
		if away = away && r.At.After(m.TakenAt); away {
			lines += fmt.Sprintf("%s: %s, after this backup, and is left out. --only %s takes the older data\n", c.Root().Name(), r.Departure(), module)
		}
		return away
	})
	if lines == "" || len(staying) == 0 {
		return nil
	}
	fmt.Fprint(c.ErrOrStderr(), lines)
	return staying
}

// warnOfMoved warns of a restore that brings back modules which have left a data dir. Their other node may have newer data.
func warnOfMoved(c *cobra.Command, dir string, restored []string) {
	records, _ := moves.Read(dir) // the restore reports that
	for _, module := range restored {
		if r, away := records.Away(module); away {
			fmt.Fprintf(c.ErrOrStderr(), "%s: warning: %s. To replace the data there with the restored %s, stop node %s before you start this one.\n"+
				"  If %[3]s is to stay there, leave it out: with --only now, or with -m at the start\n", c.Root().Name(), r.Departure(), module, r.To)
		}
	}
}

// withoutMoved leaves the modules out of a copy to a server whose data has left the data dir, and says so.
func withoutMoved(c *cobra.Command, p *copying, modules []string) ([]string, error) {
	if !p.toServer() {
		return modules, nil
	}
	if err := refuseMoved(p.dir, p.only); err != nil {
		return nil, err
	}
	records, err := moves.Read(p.dir)
	return slices.DeleteFunc(slices.Clone(modules), func(module string) bool {
		r, away := records.Away(module)
		if away {
			fmt.Fprintf(c.ErrOrStderr(), "%s: copy it from that node's data dir\n", r.Departure())
		}
		return away
	}), err
}
