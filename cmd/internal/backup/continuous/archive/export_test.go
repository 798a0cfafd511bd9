package archive

import "time"

// CorrectTime returns the time of a round as the generation's ahead.json corrects it.
func (g *Generation) CorrectTime(last time.Time) time.Time {
	return g.clockCorrection.correctTime(last)
}
