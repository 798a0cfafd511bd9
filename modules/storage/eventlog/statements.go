package eventlog

import (
	"context"
	"database/sql"
	"fmt"
	"maps"

	"holon/modules/storage"
)

// statements are prepared once for the writer and once for the readers. Their texts stand where they are used.
type statements struct {
	selectLast, insertEvent, insertDelivery, deleteDone, updateRefused, insertReceipt *sql.Stmt

	selectOpen, selectSkipped, selectEvents, selectBacklog *sql.Stmt

	selectEntries, selectPage, selectOfPage, selectDropped, selectTail, selectNewest *sql.Stmt

	selectLastDelivery, selectTaken, updateRevived, deleteDropped, selectOldest *sql.Stmt

	selectLastEvent, selectReplayed, deleteReplayed *sql.Stmt

	insertListening, updateListening, selectCaughtUp, insertCaughtUp, upsertCaughtUp *sql.Stmt

	selectLacking, selectOpenAfter, updateDeliveryID, updateSubscribers *sql.Stmt

	insertDropped, forgetDropped, insertResumed, deleteResumed, selectGaps, selectDelivered, selectLatest, selectHeard, deleteHeard, selectMissed *sql.Stmt

	selectOldEvents, deleteEvents, deleteDroppedOf, updateForgotten, selectOldReceipts, deleteReceipts *sql.Stmt

	selectAheadEvents, selectAheadReceipts *sql.Stmt

	appendShared, selectNextDelivery, selectMine, selectNext, enlist, selectLastID, selectPoll, updateChanges *sql.Stmt

	selectFirstCounted, countShared, limitLockWait, lockDeliveries, updateOrder *sql.Stmt

	selectEpoch, selectCheckpoint, upsertCheckpoint, rewindCheckpoint, voidReceipts, selectHandled, selectUnknown *sql.Stmt

	selectReceipt, insertReceipts, upsertClaim, deleteClaim *sql.Stmt

	upsertTimer, deleteTimer, deleteDueTimer, selectTimers, selectNextDue, selectSetTimers, selectTimer, countTimers, updateTimer *sql.Stmt
}

// prepare prepares the statements on db and has the log go on from what it holds.
func (l *Log) prepare(ctx context.Context, db storage.DBTX) (*statements, error) {
	q := &statements{}
	texts := map[string]**sql.Stmt{
		selectLast:          &q.selectLast,
		insertEvent:         &q.insertEvent,
		insertDelivery:      &q.insertDelivery,
		deleteDone:          &q.deleteDone,
		updateRefused:       &q.updateRefused,
		insertReceipt:       &q.insertReceipt,
		selectReceipt:       &q.selectReceipt,
		selectOpen:          &q.selectOpen,
		selectSkipped:       &q.selectSkipped,
		selectEvents:        &q.selectEvents,
		selectBacklog:       &q.selectBacklog,
		selectEntries:       &q.selectEntries,
		selectPage:          &q.selectPage,
		selectDropped:       &q.selectDropped,
		selectOfPage:        &q.selectOfPage,
		selectTail:          &q.selectTail,
		selectNewest:        &q.selectNewest,
		selectLastDelivery:  &q.selectLastDelivery,
		selectTaken:         &q.selectTaken,
		updateRevived:       &q.updateRevived,
		deleteDropped:       &q.deleteDropped,
		selectOldest:        &q.selectOldest,
		selectLastEvent:     &q.selectLastEvent,
		deleteReplayed:      &q.deleteReplayed,
		selectReplayed:      &q.selectReplayed,
		insertListening:     &q.insertListening,
		updateListening:     &q.updateListening,
		selectCaughtUp:      &q.selectCaughtUp,
		insertCaughtUp:      &q.insertCaughtUp,
		upsertCaughtUp:      &q.upsertCaughtUp,
		selectOpenAfter:     &q.selectOpenAfter,
		updateDeliveryID:    &q.updateDeliveryID,
		selectLacking:       &q.selectLacking,
		updateSubscribers:   &q.updateSubscribers,
		insertDropped:       &q.insertDropped,
		forgetDropped:       &q.forgetDropped,
		insertResumed:       &q.insertResumed,
		deleteResumed:       &q.deleteResumed,
		selectGaps:          &q.selectGaps,
		selectDelivered:     &q.selectDelivered,
		selectLatest:        &q.selectLatest,
		selectHeard:         &q.selectHeard,
		deleteHeard:         &q.deleteHeard,
		selectMissed:        &q.selectMissed,
		selectCheckpoint:    &q.selectCheckpoint,
		upsertCheckpoint:    &q.upsertCheckpoint,
		rewindCheckpoint:    &q.rewindCheckpoint,
		voidReceipts:        &q.voidReceipts,
		selectUnknown:       &q.selectUnknown,
		selectHandled:       &q.selectHandled,
		selectOldEvents:     &q.selectOldEvents,
		deleteEvents:        &q.deleteEvents,
		deleteDroppedOf:     &q.deleteDroppedOf,
		updateForgotten:     &q.updateForgotten,
		selectOldReceipts:   &q.selectOldReceipts,
		deleteReceipts:      &q.deleteReceipts,
		selectAheadEvents:   &q.selectAheadEvents,
		selectAheadReceipts: &q.selectAheadReceipts,
		upsertTimer:         &q.upsertTimer,
		deleteTimer:         &q.deleteTimer,
		deleteDueTimer:      &q.deleteDueTimer,
		selectTimers:        &q.selectTimers,
		selectNextDue:       &q.selectNextDue,
		selectSetTimers:     &q.selectSetTimers,
		countTimers:         &q.countTimers,
		selectTimer:         &q.selectTimer,
		updateTimer:         &q.updateTimer,
	}
	if l.shared {
		maps.Copy(texts, sharedStatements(q))
	}
	for text, stmt := range texts {
		if l.shared {
			text = onServer(text)
		}
		var err error
		if *stmt, err = db.PrepareContext(ctx, text); err != nil {
			return nil, fmt.Errorf("prepare %s: %w", text, err)
		}
	}
	if l.shared {
		return q, nil
	}
	return q, l.count(ctx, q)
}
