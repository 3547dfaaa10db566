// Uses libsql-client-go against the URL in the first argument, and prints the results as JSON.
package main

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"strings"

	_ "github.com/tursodatabase/libsql-client-go/libsql"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	db := must(sql.Open("libsql", os.Args[1]+"?authToken="+os.Args[2]))
	results := map[string]any{}
	must(db.Exec("DROP TABLE IF EXISTS t"))
	must(db.Exec("CREATE TABLE t (a UNIQUE)"))

	var (
		integer int64
		real    float64
		text    string
		blob    []byte
		null    any
	)
	row := db.QueryRow("SELECT ?, ?, ?, ?, ?", int64(-1)<<63, 0.5, "ž\n", []byte{1, 255}, nil)
	check(row.Scan(&integer, &real, &text, &blob, &null))
	results["values"] = []any{fmt.Sprint(integer), real, text, fmt.Sprint(blob), null}
	results["rowid"] = must(must(db.Exec("INSERT INTO t VALUES (1)")).LastInsertId())

	tx := must(db.Begin())
	check(tx.QueryRow("SELECT count(*) FROM t").Scan(&integer))
	must(db.Exec("INSERT INTO t VALUES (2)"))
	_, err := tx.Exec("INSERT INTO t VALUES (0)")
	results["conflict"] = fmt.Sprint(err)
	check(tx.Rollback())

	tx = must(db.Begin())
	must(tx.Exec("INSERT INTO t VALUES (3)"))
	if strings.HasPrefix(os.Args[1], "http") {
		results["infinity"] = fmt.Sprint(tx.QueryRow("SELECT 9e999").Scan(&real))
		_, err = must(sql.Open("libsql", os.Args[1]+"?authToken=wrong")).Exec("SELECT 1")
		results["badToken"] = fmt.Sprint(err)
	}
	check(tx.Commit())
	check(db.QueryRow("SELECT group_concat(a ORDER BY a) FROM t").Scan(&text))
	results["stored"] = text
	check(json.NewEncoder(os.Stdout).Encode(results))
}
