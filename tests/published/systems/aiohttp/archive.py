"""Spools each document to a file, and uploads the file to an object store.

Usage: archive.py STORE_URL
"""

import sys
import tempfile
from collections.abc import AsyncIterator

from aiohttp import ClientError, ClientSession, ClientTimeout, web

STORE = web.AppKey("store", ClientSession)


async def store_session(app: web.Application) -> AsyncIterator[None]:
    async with ClientSession(sys.argv[1], timeout=ClientTimeout(total=2)) as app[STORE]:
        yield


async def archive(request: web.Request) -> web.Response:
    path = f"/objects/{request.match_info['name']}"
    with tempfile.TemporaryFile() as spool:
        async for chunk in request.content.iter_any():
            spool.write(chunk)
        spool.seek(0)
        try:
            async with request.app[STORE].put(path, data=spool, raise_for_status=True):
                return web.Response(status=201)
        except (ClientError, TimeoutError) as error:
            print(f"cannot upload {path}: {error!r}", flush=True)
            return web.Response(status=503)


app = web.Application()
app.cleanup_ctx.append(store_session)
app.router.add_post("/documents/{name}", archive)
web.run_app(app, port=8080, shutdown_timeout=2)
