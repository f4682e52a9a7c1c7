"""Jars in a column of JSON, which SQLAlchemy writes whole."""

from form import FORM, URL, Values
from sqlalchemy import create_engine, make_url, select
from sqlalchemy.dialects.postgresql import JSONB
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, sessionmaker

sessions = sessionmaker(create_engine(make_url(URL).set(drivername="postgresql+psycopg2"), pool_pre_ping=True))


class Base(DeclarativeBase):
    id: Mapped[int] = mapped_column(primary_key=True)


class Document(Base):
    __tablename__ = "documents"
    content: Mapped[Values] = mapped_column(JSONB)


class Note(Base):
    __tablename__ = "notes"
    text: Mapped[str]


class Documents:
    def rename(self, values: Values) -> None:
        with sessions.begin() as session:
            jar = session.get_one(Document, values["id"], with_for_update=FORM["twin"])
            jar.content = jar.content | {"name": values["name"]}

    def deposit(self, values: Values) -> None:
        with sessions.begin() as session:
            jar = session.get_one(Document, values["id"], with_for_update=True)
            jar.content = jar.content | {"coins": jar.content["coins"] + values["amount"]}

    def show(self, values: Values) -> Values:
        with sessions() as session:
            return session.get_one(Document, values["id"]).content

    def note(self, values: Values) -> None:
        with sessions.begin() as session:
            session.add(Note(text=values["text"]))

    def notes(self, values: Values) -> list[str]:
        with sessions() as session:
            return list(session.scalars(select(Note.text).order_by(Note.id)))
