import os

from alembic import context
from sqlalchemy import create_engine

engine = create_engine(
    os.environ["DATABASE_URL"].replace("http", "sqlite+libsql", 1),
    connect_args={"auth_token": os.environ["DATABASE_TOKEN"]},
)
with engine.connect() as connection:
    if "FOREIGN_KEYS_OFF" in os.environ:
        connection.exec_driver_sql("PRAGMA foreign_keys=OFF")
        connection.commit()
    context.configure(connection=connection)
    with context.begin_transaction():
        context.run_migrations()
