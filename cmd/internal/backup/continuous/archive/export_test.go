package archive

import "time"

// Correct returns the time of a round as the generation's ahead.json corrects it.
func (g *Generation) Correct(last time.Time) time.Time { return g.ahead.correct(last) }
