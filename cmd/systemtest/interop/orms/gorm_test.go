package orms

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"

	"holon/modules/storage"
)

func TestGORMQueries(t *testing.T) {
	onBothEngines(t, func(t *testing.T, l *library) {
		db := l.gorm.WithContext(t.Context())
		ada := Author{Name: "ada", Books: []Book{{Title: "Notes", Price: "123456789012345678.91"}, {Title: "Letters", Price: "2.50"}}}
		require.NoError(t, db.Create(&ada).Error)
		require.Equal(t, []int64{1, 1, 2}, []int64{ada.ID, ada.Books[0].ID, ada.Books[1].ID})
		require.NoError(t, db.Create([]Author{{Name: "bob"}, {Name: "eve"}}).Error)

		l.node.Restart(t, "library")
		db = l.gorm.WithContext(t.Context())
		var found []Author
		require.NoError(t, db.Preload("Books", func(db *gorm.DB) *gorm.DB { return db.Order("id") }).Order("name").Limit(2).Find(&found).Error)
		require.Len(t, found, 2)
		require.Equal(t, ada.Books, found[0].Books)
		require.WithinDuration(t, ada.CreatedAt, found[0].CreatedAt, time.Microsecond)
		require.NoError(t, db.Order("name").Offset(2).Find(&found).Error)
		require.Equal(t, "eve", found[0].Name)

		require.Equal(t, "authors(name)", storage.UniqueKey(db.Create(&Author{Name: "ada"}).Error))
		require.Zero(t, db.Clauses(clause.OnConflict{DoNothing: true}).Create(&Author{Name: "ada"}).RowsAffected)
		require.EqualValues(t, 2, db.Where("name IN ?", []string{"bob", "eve"}).Delete(&Author{}).RowsAffected)
		require.ErrorIs(t, db.First(&Author{}, "name = ?", "bob").Error, gorm.ErrRecordNotFound)
		var bob Author
		require.NoError(t, db.Unscoped().Clauses(clause.Locking{Strength: "UPDATE"}).First(&bob, "name = ?", "bob").Error)
		require.True(t, bob.DeletedAt.Time.After(ada.CreatedAt))
	})
}

// addAuthor stores an author and publishes the event in one GORM transaction. The result of then decides whether it commits.
func (l *library) addAuthor(db *gorm.DB, name string, then func(tx *gorm.DB) error) error {
	return db.Transaction(func(tx *gorm.DB) error {
		if err := tx.Create(&Author{Name: name}).Error; err != nil {
			return err
		}
		if err := storage.InTx(tx.Statement.Context, tx.Statement.ConnPool, l.publishJoined(name)); err != nil {
			return err
		}
		return then(tx)
	})
}

func commitTx(*gorm.DB) error   { return nil }
func rollBackTx(*gorm.DB) error { return errRefused }

func TestGORMTransactions(t *testing.T) {
	onBothEngines(t, func(t *testing.T, l *library) {
		for prefix, prepare := range map[string]bool{"": false, "prepared-": true} {
			db := l.gorm.Session(&gorm.Session{Context: t.Context(), PrepareStmt: prepare})
			require.ErrorIs(t, l.addAuthor(db, "rolled back", rollBackTx), errRefused)
			require.NoError(t, l.addAuthor(db, prefix+"a", func(tx *gorm.DB) error {
				require.ErrorIs(t, l.addAuthor(tx, "rolled back inside", rollBackTx), errRefused)
				require.True(t, storage.IsUnique(l.addAuthor(tx, prefix+"a", commitTx)), "and the outer transaction goes on")
				return l.addAuthor(tx, prefix+"b", commitTx)
			}))
		}

		for _, result := range []error{errRefused, nil} {
			require.ErrorIs(t, storage.Transact(t.Context(), l.sql, func(ctx context.Context) error {
				db := l.gorm.WithContext(ctx)
				if err := l.addAuthor(db, "rolled back inside", rollBackTx); !errors.Is(err, errRefused) {
					return err
				}
				return errors.Join(db.Create(&Author{Name: "c"}).Error, l.publishJoined("c")(ctx), l.addAuthor(db, "d", commitTx), result)
			}), result)
		}
		l.requireJoined(t, "a", "b", "c", "d", "prepared-a", "prepared-b")
	})
}

// TestGORMConcurrentWrites checks that concurrent writes succeed without retries by the caller. GORM wraps each write in a BeginTx
// transaction, and on PostgreSQL these would conflict without the module's modules.Isolation.
func TestGORMConcurrentWrites(t *testing.T) {
	onBothEngines(t, func(t *testing.T, l *library) {
		db := l.gorm.WithContext(t.Context())
		ada := Author{Name: "ada", Books: []Book{{Title: "Notes", Price: "0"}}}
		require.NoError(t, db.Create(&ada).Error)
		errs := make([]error, 16)
		var wg sync.WaitGroup
		for i := range errs {
			wg.Go(func() {
				author := Author{Name: strconv.Itoa(i)}
				errs[i] = errors.Join(db.Create(&author).Error, db.Model(&author).Update("name", author.Name+" renamed").Error,
					db.Model(&Book{ID: 1}).Update("title", gorm.Expr("title || '!'")).Error)
			})
		}
		wg.Wait()
		require.NoError(t, errors.Join(errs...))
		require.NoError(t, db.Preload("Books").First(&ada).Error)
		require.Len(t, ada.Books[0].Title, len("Notes")+len(errs))
	})
}
