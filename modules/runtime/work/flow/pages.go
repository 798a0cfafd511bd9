package flow

import (
	"context"
	"encoding/json"
	"errors"
	"hash/crc32"
	"slices"

	lru "github.com/hashicorp/golang-lru/v2"

	"holon/modules/runtime/db/sqlconn"
)

const (
	// maxInRow is how many steps and waiting events a run may have without pages.
	maxInRow = 16
	// A module keeps the pages of its last maxCachedRuns long runs in memory, each up to maxCachedBytes.
	maxCachedRuns  = 32
	maxCachedBytes = 1 << 20
)

var errPagesDiffer = errors.New("its rows in the table holon_flow_runs_pages are missing or changed: restore them, or drop the run")

// page is what one save has moved out of a run's row. Its JSON is stored, so only add fields.
type page struct {
	Input  json.RawMessage `json:"input,omitempty"`
	Steps  []*stepRecord   `json:"steps,omitempty"`
	Events []*event        `json:"events,omitempty"`
	// Taken has the IDs of events in earlier pages that no longer wait.
	Taken []int `json:"taken,omitempty"`
}

// pageIndex is what a run's row says about its pages. It suffices to signal, cancel and resume the run.
type pageIndex struct {
	// Checksum covers the JSON of all Count pages.
	Count    int    `json:"count"`
	Checksum uint32 `json:"checksum"`
	HasInput bool   `json:"input,omitempty"`
	// Final is record.finalStep for the steps in pages.
	Final *Step `json:"final,omitempty"`
	// LastEvent is the highest event.ID, and Waiting counts the events of each topic that are not taken.
	LastEvent int            `json:"last_event,omitempty"`
	Waiting   map[string]int `json:"waiting,omitempty"`
}

// nextPage returns the result of cutPage for a long run, and otherwise nil.
func nextPage(r *record) ([]byte, error) {
	if r.Paged.Count == 0 && len(r.Steps)+len(r.events.waiting) <= maxInRow {
		return nil, nil
	}
	return cutPage(r)
}

// cutPage moves all that no longer changes out of a run's row, and returns it as the JSON of the next page. It returns nil if there is nothing.
func cutPage(r *record) ([]byte, error) {
	kept := 1 // a resume may try the last step again
	if r.hasTentativeStep() {
		kept++
	}
	end := max(len(r.Steps)-kept, r.pagedSteps)
	p := page{Steps: r.Steps[r.pagedSteps:end], Events: r.events.inRow()}
	index := &r.Paged
	if !index.HasInput && r.Input != nil {
		p.Input = r.Input
		index.HasInput = true
	}
	if len(p.Input)+len(p.Steps)+len(p.Events)+len(r.events.taken) == 0 {
		return nil, nil
	}
	if index.Waiting == nil {
		index.Waiting = make(map[string]int)
	}
	for _, e := range p.Events {
		index.LastEvent++
		e.ID = index.LastEvent
		index.Waiting[e.Topic]++
	}
	for _, e := range r.events.taken {
		p.Taken = append(p.Taken, e.ID)
		index.Waiting[e.Topic]--
	}
	r.events.taken = nil
	r.pagedSteps = end
	data, err := json.Marshal(p)
	index.Final = finalStepOf(index.Final, p.Steps)
	index.Count++
	index.Checksum = crc32.Update(index.Checksum, crc32.IEEETable, data)
	return data, err
}

// pageList is the first pages of a run. Nobody changes them.
type pageList struct {
	pages    []*page
	checksum uint32
	bytes    int
}

// addTo puts copies of the pages' content before that of the run's row.
func (l pageList) addTo(r *record) {
	var steps []*stepRecord
	var events []*event
	isTaken := make(map[int]bool)
	for _, p := range l.pages {
		if p.Input != nil {
			r.Input = p.Input
		}
		for _, s := range p.Steps {
			steps = append(steps, new(*s))
		}
		for _, e := range p.Events {
			events = append(events, new(*e))
		}
		for _, id := range p.Taken {
			isTaken[id] = true
		}
	}
	events = slices.DeleteFunc(events, func(e *event) bool { return isTaken[e.ID] })
	r.events.waiting = slices.Concat(events, r.events.waiting)
	r.pagedSteps = len(steps)
	r.Steps = slices.Concat(steps, r.Steps)
}

// pageReader loads the pages of runs.
type pageReader struct {
	db        sqlconn.DBTX
	selectSQL string
	// cache lets a run that wakes often read only its new pages. Its keys are flows and keys of runs.
	cache *lru.Cache[[2]string, pageList]
}

func newPageReader(db sqlconn.DBTX, qualify func(string) string) pageReader {
	cache, _ := lru.New[[2]string, pageList](maxCachedRuns) // New fails only for a size below 1
	const query = `SELECT data FROM {holon_flow_runs_pages} WHERE key = $1 AND flow = $2 AND number > $3 AND number <= $4 ORDER BY number`
	return pageReader{db: db, selectSQL: qualify(query), cache: cache}
}

// load completes a record that has only its row. It fails with errPagesDiffer if the pages are not those of that row.
func (p pageReader) load(ctx context.Context, r *record) error {
	if r.Paged.Count == 0 {
		return nil
	}
	id := [2]string{r.flow, r.key}
	cached, isCached := p.cache.Get(id)
	list, err := p.readAfter(ctx, r, cached)
	if isCached && errors.Is(err, errPagesDiffer) { // the key has another run by now, or the database was restored
		list, err = p.readAfter(ctx, r, pageList{})
	}
	if err != nil {
		return err
	}
	if r.status.isActive() && list.bytes <= maxCachedBytes {
		p.cache.Add(id, list)
	}
	list.addTo(r)
	return nil
}

// readAfter returns a list with the rest of a run's pages.
func (p pageReader) readAfter(ctx context.Context, r *record, list pageList) (pageList, error) {
	list.pages = slices.Clip(list.pages)
	add := func(scan scanFunc) error {
		var data []byte
		if err := scan(&data); err != nil {
			return err
		}
		next := new(page)
		list.pages = append(list.pages, next)
		list.checksum = crc32.Update(list.checksum, crc32.IEEETable, data)
		list.bytes += len(data)
		return json.Unmarshal(data, next)
	}
	if len(list.pages) < r.Paged.Count {
		if err := forEachRow(ctx, p.db, add, p.selectSQL, r.key, r.flow, len(list.pages), r.Paged.Count); err != nil {
			return pageList{}, err
		}
	}
	if len(list.pages) != r.Paged.Count || list.checksum != r.Paged.Checksum {
		return pageList{}, errPagesDiffer
	}
	return list, nil
}
