FROM python:3.11-slim
RUN pip install flask gunicorn psycopg2-binary
WORKDIR /app
COPY bank_app.py .
CMD ["gunicorn", "--bind", "0.0.0.0:8000", "--threads", "4", "bank_app:app"]
