"""What a program does with pyrqlite. Arguments: a port of this machine, and a token."""
import datetime
import sys
from unittest import TestCase

import pyrqlite.dbapi2 as dbapi

check = TestCase()


def connect(password):
    return dbapi.connect(host="127.0.0.1", port=int(sys.argv[1]), user="py", password=password)


connection = connect(sys.argv[2])
connection.ping()
cursor = connection.cursor()
cursor.execute("CREATE TABLE birds (id INTEGER PRIMARY KEY, name TEXT, kg REAL, song BLOB, day DATE, seen TIMESTAMP)")
row = (2**62 + 1, "kākā's", 0.45, b"\x00\xff", datetime.date(2020, 1, 2), datetime.datetime(2020, 1, 2, 3, 4, 5, 60))
check.assertEqual(cursor.execute("INSERT INTO birds VALUES (?, ?, ?, ?, ?, ?)", row).lastrowid, row[0])
for level in ("none", "weak", "linearizable", "strong"):
    check.assertEqual(tuple(cursor.execute("SELECT * FROM birds", consistency=level).fetchone()), row)

cursor.executemany("INSERT INTO birds (id) VALUES (:id)", [{"id": n} for n in range(100)])
check.assertEqual(cursor.rowcount, 100)
cursor.execute("INSERT INTO birds (id) VALUES (100)", queue=True, wait=True)
check.assertEqual(cursor.execute('UPDATE birds SET name = "tui" WHERE name IS NULL').rowcount, 101)
check.assertEqual(len(cursor.execute("PRAGMA table_info(birds)").fetchall()), 6)

with check.assertRaisesRegex(dbapi.Error, "UNIQUE constraint failed"):
    cursor.execute("INSERT INTO birds (id) VALUES (1)")
with check.assertRaisesRegex(dbapi.Error, "401"):
    connect("wrong").cursor().execute("SELECT 1")
print("done")
