"""The stock is checked without a lock, so two checkouts sell the same goods."""

from postgres import transaction
from serving import FIXED, Request, Response, reply, route, serve


@route("PUT /carts/*")
def fill(request: Request, name: str) -> Response:
    line = request.json()
    with transaction() as db:
        db.run("insert into carts values (%s, %s, %s) on conflict do nothing", name, line["sku"], line["quantity"])
        cart = db.first("select sku, quantity from carts where id = %s", name)
    return reply(cart) if cart == line else reply({"error": "cart_exists"}, 409)


@route("POST /carts/*/checkout")
def check_out(_: Request, name: str) -> Response:
    with transaction() as db:
        if not (cart := db.first("select * from carts where id = %s for update", name)):
            return reply({"error": "not_found"}, 404)
        if order := db.first("select * from orders where cart = %s", name):
            return reply(order)
        lock = " for no key update" if FIXED else ""
        product = db.first(f"select * from products where sku = %s{lock}", cart["sku"])
        if product["stock"] < cart["quantity"]:
            return reply({"error": "out_of_stock"}, 409)
        db.run("update products set stock = stock - %s where sku = %s", cart["quantity"], cart["sku"])
        total = cart["quantity"] * product["price"]
        return reply(db.first("insert into orders (cart, total) values (%s, %s) returning *", name, total), 201)


@route("GET /products")
def products(_: Request) -> Response:
    with transaction() as db:
        return reply(db.run("select * from products order by sku"))


serve()
