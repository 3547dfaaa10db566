from alembic import op

revision = "version2"
down_revision = "version1"


def upgrade():
    with op.batch_alter_table("parents") as batch:
        batch.alter_column("name", nullable=False)
