"""Which words in a pod's settings count as the name of a Service."""

import pytest

from mcs.networking.service_references import find_service_references


def find(text):
    return {f"{item.service}:{item.port}" for item in find_service_references(text, "ml")}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("DATABASE=postgres://app:p4ss@db/shop", "db.ml:0"),
        ("wget http://minio:9000/bucket", "minio.ml:0"),
        ("PGHOST=db", "db.ml:0"),
        ("CART_SERVICE_ADDR=cartservice:7070", "cartservice.ml:0"),
        ('{"endpoint": "minio.storage:9000"}', "minio.storage:0"),
        ("psql -h db -U app", "db.ml:0"),
        ("redis-cli --db-host redis", "redis.ml:0"),
        ("nc -w 3 db 5432", "db.ml:5432"),
        ("BROKERS=kafka-0.kafka:9092,other:1", "kafka.ml:9092"),
        ("ping db-0.db.data.svc.cluster.local.", "db.data:0"),
        ("curl $(MY_DB_SERVICE_HOST)", "my-db.ml:0"),
    ],
)
def test_a_word_in_the_position_of_a_host_is_a_reference(text, expected):
    assert expected in find(text)


@pytest.mark.parametrize(
    "text",
    [
        "POSTGRES_USER=postgres",
        "OTEL_SERVICE_NAME=web",
        "redis-server --save db",
        "IMAGE=docker.io/library/redis:6379",
        "IMAGE=redis:7.2",
        "aws s3 cp s3://models/a .",
        "DB_HOST=db.eu.example.com",
        "DB_HOST=db_name",
        "curl https://kubernetes.default.svc/version",
    ],
)
def test_other_words_are_not_references(text):
    assert not find(text)
