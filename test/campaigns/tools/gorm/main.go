// Creates the tables, or alters a column of the parent, depending on SCHEMA_VERSION.
package main

import (
	"log"
	"os"

	_ "github.com/tursodatabase/libsql-client-go/libsql"
	"gorm.io/driver/sqlite"
	"gorm.io/gorm"
)

type Parent struct {
	ID   int
	Name string
}

type Child struct {
	ID       int
	ParentID int
	Parent   Parent `gorm:"constraint:OnDelete:CASCADE"`
}

type ChangedParent struct {
	ID   int
	Name string `gorm:"not null"`
}

func (ChangedParent) TableName() string { return "parents" }

func main() {
	dsn := os.Getenv("DATABASE_URL") + "?authToken=" + os.Getenv("DATABASE_TOKEN")
	db, err := gorm.Open(sqlite.New(sqlite.Config{DriverName: "libsql", DSN: dsn}))
	if err != nil {
		log.Fatal(err)
	}
	if os.Getenv("SCHEMA_VERSION") == "1" {
		err = db.AutoMigrate(&Parent{}, &Child{})
	} else {
		err = db.Migrator().AlterColumn(&ChangedParent{}, "Name")
	}
	if err != nil {
		log.Fatal(err)
	}
}
