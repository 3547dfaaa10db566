from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("family", "0001_create")]
    operations = [migrations.AlterField("Parent", "name", models.TextField())]
