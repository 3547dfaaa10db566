"""Runs one scenario with libSQL's Python clients, and prints its result as JSON: use-libsql.py SCENARIO URL TOKEN"""
import json
import sys

import libsql

scenario, url, token = sys.argv[1:]
# Far more than the buffers of a socket hold.
LARGE = """WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 100)
    SELECT n, hex(zeroblob(60000)) FROM c"""


def connect():
    return libsql.connect(url, auth_token=token)


def with_table():
    db = connect()
    db.execute("DROP TABLE IF EXISTS t")
    db.execute("CREATE TABLE t (a)")
    return db


def stored():
    return connect().execute("SELECT * FROM t").fetchall()


def failure(call):
    try:
        call()
    except Exception as error:
        return str(error)


def values():
    db = with_table()
    given = [(1,), (1.0,), ("ž\n",), (b"\x01\xff",), (None,)]
    db.executemany("INSERT INTO t VALUES (?)", given)
    # This client would bind it as a float.
    db.execute("INSERT INTO t VALUES (-9223372036854775808)")
    db.commit()
    db.execute("DELETE FROM t")
    db.rollback()
    return [repr(a) for (a,) in stored()]


def partial_reads():
    db = with_table()
    db.execute("INSERT INTO t VALUES (0)")
    db.execute(LARGE).fetchone()
    rows = db.execute(LARGE)
    db.execute("INSERT INTO t VALUES (?)", rows.fetchone()[:1])
    db.commit()
    return [stored(), len(rows.fetchall())]


def description():
    db = with_table()
    db.execute("INSERT INTO t VALUES (1)")
    db.execute("ALTER TABLE t ADD COLUMN b DEFAULT 2")
    rows = db.execute("SELECT * FROM t")
    result = [[column[0] for column in rows.description], rows.fetchall()]
    db.rollback()
    return result


def connection_state():
    db = with_table()
    db.execute("BEGIN")
    db.execute("PRAGMA defer_foreign_keys = ON")
    db.execute("INSERT INTO t (rowid) VALUES (41)")
    db.execute("INSERT INTO t VALUES (last_insert_rowid())")
    rowid = db.execute("SELECT last_insert_rowid()").fetchone()
    db.commit()
    return [rowid, stored()]


def infinity():
    db = with_table()
    db.execute("INSERT INTO t VALUES (9e999)")
    within = failure(lambda: db.execute("SELECT 1, a FROM t").fetchall())
    db.commit()
    outside = failure(lambda: db.execute("SELECT -a FROM t").fetchall())
    return [within, outside, db.execute("SELECT CAST(a AS TEXT) FROM t").fetchall()]


def conflict():
    db, other = with_table(), connect()
    db.execute("BEGIN")
    db.execute("SELECT count(*) FROM t").fetchall()
    other.execute("INSERT INTO t VALUES (1)")
    other.commit()
    error = failure(lambda: db.execute("INSERT INTO t VALUES (2)"))
    db.rollback()
    db.execute("INSERT INTO t VALUES (3)")
    db.commit()
    return [error, stored()]


def replica():
    def sync(**options):
        libsql.connect("replica.db", sync_url=url, auth_token=token, **options).sync()

    return [failure(sync), failure(lambda: sync(offline=True))]


def hrana1():
    import libsql_client

    with_table()
    insert = "INSERT INTO t VALUES (?)"
    with libsql_client.create_client_sync(url, auth_token=token) as client:
        rowid = client.execute(insert, [1]).last_insert_rowid
        rows = client.batch([(insert, [2.5]), "SELECT sum(a) FROM t"])[1].rows
        error = failure(lambda: client.batch([(insert, [3]), "SELECT x"]))
        return [rowid, rows[0][0], error, failure(lambda: client.execute("SELECT y")), stored()]


print(json.dumps(globals()[scenario]()))
