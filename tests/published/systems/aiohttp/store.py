"""A mock object store. `GET /objects` lists the name and the content of each object."""

from aiohttp import web

objects: dict[str, str] = {}


async def put(request: web.Request) -> web.Response:
    objects[request.match_info["name"]] = await request.text()
    return web.Response()


async def listing(_: web.Request) -> web.Response:
    return web.Response(text="".join(f"{name} {text}\n" for name, text in objects.items()))


app = web.Application()
app.router.add_put("/objects/{name}", put)
app.router.add_get("/objects", listing)
web.run_app(app, port=9000, shutdown_timeout=2)
