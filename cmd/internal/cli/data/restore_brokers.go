package data

import (
	"fmt"
	"io"
	"time"

	"holon/cmd/internal/admin"
)

// writeBrokersAhead says what a restore means for the other side of outlets and inlets, which holon cannot compare with the backup.
func writeBrokersAhead(w io.Writer, b admin.Brokers, takenAt time.Time) {
	at := takenAt.Format(time.RFC3339)
	for _, o := range b.Outlets {
		fmt.Fprintf(w, "\nOutlet %s may have sent events of %s after %s, which the backup does not have.\n"+
			"  They CANNOT be taken back: tell their consumers. Events that were waiting then are sent again, with the same ids.\n", o.Name, o.Module, at)
	}
	for _, in := range b.Inlets {
		fmt.Fprintf(w, "\nInlet %s may have acknowledged messages for %s after %s, which the backup does not have.\n"+
			"  Have the sender or the broker deliver them again. The inlet skips those that the backup has.\n", in.Name, in.Module, at)
	}
}
