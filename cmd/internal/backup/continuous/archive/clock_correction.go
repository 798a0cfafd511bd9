package archive

import (
	"context"
	"time"

	"holon/transport/runtime/formats"
)

// clockCorrectionFile marks a generation (a full copy plus later changes) that was written while the node's clock was ahead. Without this
// file, that generation would appear newer than its successor, and a restore would offer it.
const clockCorrectionFile = "ahead.json"

// clockCorrection records when a backup generation really ended, if the node's clock was ahead while writing it. It is the content of
// clockCorrectionFile.
type clockCorrection struct {
	formats.Mark
	// Until is the last timestamp that needs correcting, as read from the clock that was ahead. Ended is a time on the corrected
	// clock. All changes with a timestamp up to Until were really written before Ended.
	Until time.Time `json:"until"`
	Ended time.Time `json:"ended"`
}

// lateUploadMargin allows for an upload that was still in progress when its generation ended.
const lateUploadMargin = time.Second

// RecordClockCorrections marks the backup generations that were written while the clock was ahead. It checks each predecessor of g,
// and adds a clockCorrectionFile if the last upload has a time in the future. The argument all is the result of [ListGenerations].
func RecordClockCorrections(ctx context.Context, all []*Generation, g *Generation) error {
	for _, old := range ancestors(all, g) {
		if last := lastUploadTime(ctx, old); old.clockCorrection.Until.IsZero() && time.Until(last) > lateUploadMargin {
			if err := old.createFile(ctx, clockCorrectionFile, clockCorrection{Mark: g.Mark, Until: last.Add(lateUploadMargin), Ended: g.Began}); err != nil {
				return err
			}
		}
	}
	return nil
}

// correctTime corrects the time of a backup's last upload, which may come from a clock that was ahead. A time after c.Until needs no
// correction, and is returned unchanged. The zero clockCorrection changes no time.
func (c clockCorrection) correctTime(lastUpload time.Time) time.Time {
	if lastUpload.After(c.Until) {
		return lastUpload
	}
	return c.Ended
}
