"""A bucket's logging status."""

from buckets.configuration.access_logging import BucketLogging
from objects.services.access_logs import targets
from objects.store import Store
from objstore_api.s3.handlers.settings import shown_bucket
from objstore_api.s3.request.bodies import parsed, read_document
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.shapes.access_logging import logging_result, parse_logging
from objstore_api.s3.wire import Call, Reply, xml_reply


async def get_logging(call: Call, store: Store) -> Reply:
    settings = (await shown_bucket(call, store)).configuration.get(BucketLogging)
    return xml_reply(logging_result(settings))


async def put_logging(call: Call, store: Store) -> Reply:
    settings = await parsed(parse_logging, await read_document(call))
    await targets.configure(store, call.who, bucket_name(call), settings)
    return Reply(200)
