package orms

import (
	"github.com/jmoiron/sqlx"
	"gorm.io/driver/postgres"
	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"holon/modules/storage"
)

func newGORM(db *storage.DB) (*gorm.DB, error) {
	dialect := sqlite.New(sqlite.Config{Conn: storage.SQL(db)})
	if db.Shared() {
		dialect = postgres.New(postgres.Config{Conn: storage.SQL(db)})
	}
	return gorm.Open(dialect, &gorm.Config{Logger: logger.Discard})
}

func newSQLX(db *storage.DB) *sqlx.DB {
	return sqlx.NewDb(storage.SQL(db), "postgres") // $1 works on both engines
}
