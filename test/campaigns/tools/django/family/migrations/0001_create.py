from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("auth", "__latest__")]
    operations = [
        migrations.CreateModel(
            "Parent",
            [("id", models.AutoField(primary_key=True)), ("name", models.TextField(null=True))],
            options={"db_table": "parents"},
        ),
        # Django implements on_delete in Python, so its own foreign keys have no action in the database.
        migrations.RunSQL(
            "CREATE TABLE children (id INTEGER PRIMARY KEY, parent_id REFERENCES parents (id) ON DELETE CASCADE)"
        ),
    ]
