"""A bucket's notification rules. An empty configuration removes them."""

from buckets.configuration.notifications import Notifications
from objects.store import Store
from objstore_api.s3.handlers.settings import shown_bucket
from objstore_api.s3.request.bodies import parsed, read_document
from objstore_api.s3.request.subject import bucket_name
from objstore_api.s3.shapes.notifications import notifications_result, parse_notifications
from objstore_api.s3.wire import Call, Reply, xml_reply
from objstore_features.events import targets


async def get_notifications(call: Call, store: Store) -> Reply:
    return xml_reply(
        notifications_result((await shown_bucket(call, store)).configuration.get(Notifications))
    )


async def put_notifications(call: Call, store: Store) -> Reply:
    rules = await parsed(parse_notifications, await read_document(call))
    await targets.configure(store, call.who, bucket_name(call), rules)
    return Reply(200)
